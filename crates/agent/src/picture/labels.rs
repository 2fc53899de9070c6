//! Short labels and colors for machines. Host names are long, and differ in few characters.

use std::collections::{BTreeMap, BTreeSet};

/// A label has at most this many characters, unless two machines would then look alike.
const WIDTH: usize = 14;
const SEPARATORS: [char; 4] = ['-', '.', '_', ':'];

/// The labels of the machines of one group. No two machines have the same one.
#[derive(Debug, Default)]
pub struct Labels {
    short: BTreeMap<String, String>,
    colors: BTreeMap<String, usize>,
}

impl Labels {
    /// Shortens long names: it drops their domain, then the parts that similar names share, and then their middle.
    pub fn new<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        let short = names.into_iter().map(|name| (name.into(), name.into())).collect();
        let mut labels = Self { short, colors: BTreeMap::new() };
        labels.assign_colors(BTreeMap::new());
        labels.apply(without_domain);

        let mut families = BTreeMap::<&str, Vec<&str>>::new();
        for (_, label) in labels.short.iter().filter(|(name, _)| is_long(name)) {
            families.entry(family(label)).or_default().push(label);
        }
        let distinct: BTreeMap<_, _> =
            families.values().flat_map(|it| without_shared(it)).collect();
        labels.apply(|label| distinct.get(label).cloned());

        labels.apply(without_middle);
        labels
    }

    /// Makes new labels if these sorted names are not the known ones. The machines that stay keep their colors.
    pub fn update<'a>(&mut self, names: impl Iterator<Item = &'a str> + Clone) {
        if !self.short.keys().eq(names.clone()) {
            let before = std::mem::replace(self, Self::new(names));
            self.assign_colors(before.colors);
        }
    }

    /// The label of a machine, or the name itself if it is unknown.
    pub fn of<'a>(&'a self, name: &'a str) -> &'a str {
        self.short.get(name).map_or(name, String::as_str)
    }

    /// The number of a machine's color, from 0. A screen maps it to its palette. Unknown machines share a further one.
    pub fn color(&self, name: &str) -> usize {
        let unused = || self.colors.values().max().map_or(0, |last| last + 1);
        self.colors.get(name).copied().unwrap_or_else(unused)
    }

    /// Replaces the names in a sentence. Do not use this for a command, which needs whole names.
    pub fn in_text(&self, text: &str) -> String {
        let shorten = |word: &str| {
            let name = word.trim_end_matches([' ', ',', ';', ':', '.', ')']);
            format!("{}{}", self.of(name), &word[name.len()..])
        };
        text.split_inclusive(' ').map(shorten).collect()
    }

    /// Gives each new machine the first free color. A hash of the names would often give two of a small group the same one.
    fn assign_colors(&mut self, mut colors: BTreeMap<String, usize>) {
        colors.retain(|name, _| self.short.contains_key(name));
        let taken: BTreeSet<usize> = colors.values().copied().collect();

        // Shorter names come first, so that web2 precedes web10.
        let mut new: Vec<_> = self.short.keys().filter(|it| !colors.contains_key(*it)).collect();
        new.sort_by_key(|name| name.len());

        colors.extend(new.into_iter().cloned().zip((0..).filter(|color| !taken.contains(color))));
        self.colors = colors;
    }

    /// Replaces each label by its shorter form, unless another machine has that label or would get it.
    fn apply(&mut self, shorten: impl Fn(&str) -> Option<String>) {
        let shorter: Vec<_> = self.short.values().map(|label| shorten(label)).collect();

        let mut seen = BTreeSet::new();
        let all = self.short.values().chain(shorter.iter().flatten());
        let ambiguous: BTreeSet<_> = all.filter(|label| !seen.insert(*label)).cloned().collect();

        for (label, shorter) in self.short.values_mut().zip(shorter) {
            if let Some(shorter) = shorter.filter(|it| !ambiguous.contains(it)) {
                *label = shorter;
            }
        }
    }
}

fn is_long(label: &str) -> bool {
    label.chars().count() > WIDTH
}

/// Labels are similar if they begin with the same word.
fn family(label: &str) -> &str {
    label.split(|c: char| !c.is_alphabetic()).next().unwrap_or_default()
}

fn without_domain(name: &str) -> Option<String> {
    let (host, _) = name.split_once('.')?;
    // An IP address has no domain.
    (is_long(name) && host.contains(char::is_alphabetic)).then(|| host.into())
}

/// Maps similar labels to shorter ones. They lose their common end, and as much of their common beginning as necessary.
fn without_shared(labels: &[&str]) -> Vec<(String, String)> {
    if labels.len() < 2 || !labels.iter().any(|label| is_long(label)) {
        return Vec::new();
    }

    let mut rests = labels.to_vec();
    while let Some(shorter) = without_part(&rests, |it| it.rsplit_once(SEPARATORS)) {
        rests = shorter;
    }

    let mut mark = "";
    while rests.iter().any(|rest| is_long(&format!("{mark}{rest}")))
        && let Some(shorter) =
            without_part(&rests, |it| it.split_once(SEPARATORS).map(|(part, rest)| (rest, part)))
    {
        rests = shorter;
        mark = "…";
    }
    labels
        .iter()
        .zip(rests)
        .map(|(label, rest)| ((*label).into(), format!("{mark}{rest}")))
        .collect()
}

/// Removes a part if all labels share it. `split` returns the rest of a label, and that part.
fn without_part<'a>(
    labels: &[&'a str],
    split: impl Fn(&'a str) -> Option<(&'a str, &'a str)>,
) -> Option<Vec<&'a str>> {
    let (_, shared) = split(labels.first()?)?;

    let rest = |label: &&'a str| {
        let (rest, part) = split(label)?;
        (part == shared && !rest.is_empty()).then_some(rest)
    };
    labels.iter().map(rest).collect()
}

fn without_middle(label: &str) -> Option<String> {
    is_long(label).then(|| {
        let beginning = label.chars().take(WIDTH / 2 - 1);
        let end = label.chars().skip(label.chars().count() - WIDTH / 2);
        beginning.chain(['…']).chain(end).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(names: &str) -> String {
        let labels = Labels::new(names.split(' '));
        labels.in_text(names)
    }

    #[test]
    fn names_lose_what_they_share() {
        for (names, expected) in [
            ("web1 web2 db.eu", "web1 web2 db.eu"),
            ("ip-10-9-0-17.eu-west-1.compute.internal", "ip-10-9-0-17"),
            (
                "ip-10-9-0-17.ec2.internal ip-10-9-0-4.ec2.internal laptop",
                "ip-10-9-0-17 ip-10-9-0-4 laptop",
            ),
            ("ip-172-31-112-204.internal ip-172-31-2-9.internal", "…31-112-204 …31-2-9"),
            ("web.paris.example.com web.tokyo.example.com", "web.paris web.tokyo"),
            (
                "gke-shop-pool-1a2b3c4d-x9k2 gke-shop-pool-1a2b3c4d-77qa",
                "…1a2b3c4d-x9k2 …1a2b3c4d-77qa",
            ),
            ("worker-17-large-spot worker-18-large-spot", "worker-17 worker-18"),
            ("192.168.100.101 192.168.100.102", "…168.100.101 …168.100.102"),
            ("größterrechnerimhaus1", "größte…imhaus1"),
        ] {
            assert_eq!(labels(names), expected);
        }
    }

    #[test]
    fn machines_never_look_alike() {
        assert_eq!(labels("web1 web1.example.internal"), "web1 web1.e…nternal");

        let names = "production1webserver production2webserver";
        assert_eq!(labels(names), names);
    }

    #[test]
    fn each_machine_keeps_a_color_of_its_own() {
        let mut labels = Labels::new(["p10", "p2", "p3"]);
        assert_eq!(["p2", "p3", "p10"].map(|name| labels.color(name)), [0, 1, 2]);

        labels.update(["p1", "p10", "p2", "p4"].into_iter());
        assert_eq!(["p2", "p1", "p10", "p4", "p3"].map(|name| labels.color(name)), [0, 1, 2, 3, 4]);
    }

    #[test]
    fn only_whole_names_are_replaced() {
        let labels = Labels::new(["web1.example.internal"]);
        let text = "web1.example.internal, not xweb1.example.internal";
        assert_eq!(labels.in_text(text), "web1, not xweb1.example.internal");
    }
}
