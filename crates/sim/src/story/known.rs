//! The stories that the program contains. The golden tests compare them with their transcripts.

use roundelay_core::mutation::Mutation;

/// A story with a name.
#[derive(Clone, Copy, Debug)]
pub struct Known {
    /// The topic of the story.
    pub subject: &'static str,
    /// The name of the story.
    pub name: &'static str,
    /// The script, followed by its transcript.
    text: &'static str,
    /// Rules without which the story fails, each with the property that is then violated.
    pub rules: &'static [(Mutation, &'static str)],
}

impl Known {
    /// Returns the script.
    pub fn script(&self) -> &'static str {
        script_of(self.text)
    }

    /// Returns the first sentence of the description.
    pub fn summary(&self) -> String {
        let text = comment_of(self.text).replace("\n#", "").replace("# ", "");
        // A sentence begins with a letter. "et al." is followed by a year.
        let ends = text.match_indices(". ").map(|(end, _)| end + 1);
        let mut ends =
            ends.filter(|end| text[*end..].trim_start().starts_with(char::is_alphabetic));
        ends.next().map_or(text.clone(), |end| text[..end].to_owned())
    }
}

/// Returns the script in a file that may also contain the transcript.
pub fn script_of(text: &str) -> &str {
    text.split_once("-----").map_or(text, |(script, _)| script)
}

/// Returns the comment at the top of a script, which describes the story.
pub fn comment_of(script: &str) -> String {
    let lines = script.lines().map(str::trim).skip_while(|line| line.is_empty());
    lines.take_while(|line| line.starts_with('#')).collect::<Vec<_>>().join("\n")
}

/// Finds a story by its name.
pub fn find(name: &str) -> Option<&'static Known> {
    KNOWN.iter().find(|known| known.name == name)
}

macro_rules! known {
    ($($subject:literal { $($name:literal $([$rule:ident: $property:literal])*,)* })*) => {
        /// All stories by topic, beginning with the simplest.
        pub const KNOWN: &[Known] = &[$($(Known {
            subject: $subject,
            name: $name,
            text: include_str!(concat!("../../tests/golden/", $name, ".txt")),
            rules: &[$((Mutation::$rule, $property)),*],
        },)*)*];
    };
}

known! {
    "The token ring" {
        "circulating-token",
        "lock-contention" [PassedWhileHeld: "exclusion"],
        "duplicate-pass" [DuplicatePass: "fences"],
        "lost-holder" [ViewNotInFence: "fences"],
        "stopped-holder",
        "token-cut-off" [GrantsWithoutLease: "fences"],
    }
    "Total order" {
        "concurrent-multicasts" [SendsWithoutTick: "kept_clocks"],
        "overtaken" [NoClocks: "one_order"],
        "known-to-one" [NoMajority: "uniformity"],
        "lost-multicast",
        "slowest-member",
    }
    "Gossip" {
        "rumor-mongering" [NoDeduplication: "no_duplicate_rumors"],
        "rumor-tree",
        "rumor-through-a-cut",
    }
    "The group" {
        "founding",
        "two-starters",
        "killed-member" [NoEmbargo: "exclusion"],
        "minority-stops",
        "member-comes-back",
        "joining",
    }
}
