//! Random texts, made of plain words or read from a file.

use crate::files::ParseError;

/// Plain words. None is the plural of another.
const WORDS: &str = "\
acorn almond amber anchor apple april apron arrow autumn bacon badge baker bamboo banjo barley \
barn basket beach beacon bean bear beaver beech beetle bell berry birch bird biscuit blanket \
boat bonfire book boot bottle boulder bowl branch brass bread breeze brick bridge broom brush \
bucket butter button cabin cactus camel candle canoe canyon carpet carrot castle cedar cellar \
chair chalk cheese cherry chestnut chimney cinnamon circle clay cliff clock cloud clover coast \
cobalt cocoa comet compass copper coral corner cotton cradle crane crater crayon creek cricket \
crow cup curtain dahlia daisy dawn deer desert dew dial dinner dock dolphin domino door dragon \
drum dune eagle earth easel echo elbow elm ember engine envelope falcon feather fern ferry \
fiddle field fig finch fire flag flame flint flour flute foam fog forest fountain fox frost \
garden garlic gate ginger glacier glass glove goat gold goose grape grass gravel grove guitar \
hammer harbor hare harp harvest hawk hazel heather hedge heron hill honey horizon horse house \
icicle indigo ink iris iron island ivory ivy jacket jade jar jasmine jewel juniper kettle key \
kite kitten ladder lake lantern lark laurel lava lavender leaf lemon lentil lichen lighthouse \
lilac lily lime linen lizard lobster locket loom lotus magnet magpie mango maple marble meadow \
melon mint mirror mist moon moss moth mountain mushroom napkin nest noodle nutmeg oak oasis oats \
ocean olive onion orange orchard otter oven owl oyster paddle palm panda paper parrot pasture \
path peach pear pebble pencil pepper piano pigeon pillow pine pistachio planet plum pocket pond \
poppy porch potato prairie puddle pumpkin quartz quilt rabbit radish rain raven reed ribbon rice \
river robin rocket rose ruby saddle saffron sail salmon salt sand sapphire scarf seed shadow \
shell shore silver sky sled snow spark sparrow spice spoon spring spruce star stone storm stove \
straw stream sugar summer sun swallow swan table tea thistle thunder tide tiger timber toast \
tomato topaz torch tower trail train tulip tundra turnip turtle umbrella valley vanilla velvet \
village vine violet violin wagon walnut walrus water wave well whale wheat whistle willow wind \
window winter wolf wool wren yarn zebra";

/// The number of words in a generated text.
const LENGTH: usize = 3;

/// The source of random texts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Texts {
    /// Combinations of plain words.
    Plain,
    /// One of these texts.
    Listed(Vec<String>),
}

impl Texts {
    /// Parses one text per line. The first line may contain the number of texts, as some programs
    /// require.
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        let mut texts: Vec<String> = lines.map(str::to_owned).collect();
        if begins_with_count(&texts) {
            texts.remove(0);
        }

        if texts.is_empty() {
            return Err(ParseError::at(text, 0, "the file has no texts; write one per line"));
        }
        Ok(Self::Listed(texts))
    }

    /// Chooses a text. `random` returns a number below its argument.
    pub fn choose(&self, mut random: impl FnMut(usize) -> usize) -> String {
        match self {
            Self::Plain => {
                let words: Vec<&str> = WORDS.split(' ').collect();
                [(); LENGTH].map(|()| words[random(words.len())]).join(" ")
            }
            Self::Listed(texts) => texts[random(texts.len())].clone(),
        }
    }
}

/// Whether the first line counts the others. A wrong count still is one, unless all are numbers.
fn begins_with_count(lines: &[String]) -> bool {
    let Some((first, others)) = lines.split_first() else { return false };
    let Ok(count) = first.parse::<usize>() else { return false };
    let has_other_numbers = others.iter().any(|text| text.parse::<usize>().is_ok());
    !others.is_empty() && (count == others.len() || !has_other_numbers)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn words_are_distinct() {
        let words: Vec<&str> = WORDS.split(' ').collect();
        let distinct: BTreeSet<&str> = words.iter().copied().collect();
        assert_eq!(words.len(), distinct.len());
        assert!(words.len() >= 300, "{}", words.len());
        assert!(words.iter().all(|word| word.bytes().all(|b| b.is_ascii_lowercase())));
    }

    #[test]
    fn texts_combine_words() {
        let mut n = 0;
        let text = Texts::Plain.choose(|bound| {
            n += 1;
            (n * 7) % bound
        });
        assert_eq!(text, "arrow barley beaver");
    }

    #[test]
    fn file_has_one_text_per_line() {
        let listed =
            |texts: &[&str]| Ok(Texts::Listed(texts.iter().map(|t| (*t).into()).collect()));
        assert_eq!(Texts::parse("apple\r\n\nred pear\r\n"), listed(&["apple", "red pear"]));
        assert_eq!(Texts::parse("2\napple\npear"), listed(&["apple", "pear"]));
        assert_eq!(Texts::parse("100\napple\npear"), listed(&["apple", "pear"]), "truncated list");
        assert_eq!(Texts::parse("7\n8\n9"), listed(&["7", "8", "9"]));
        assert_eq!(Texts::parse("7"), listed(&["7"]));
        assert!(Texts::parse(" \n").unwrap_err().reason.contains("no texts"));
        assert_eq!(Texts::Listed(vec!["a".into(), "b".into()]).choose(|bound| bound - 1), "b");
    }
}
