//! The two text formats of Prometheus. The library writes only `OpenMetrics`, and the classic format follows from that.

use axum::{
    http::{HeaderMap, header},
    response::{IntoResponse as _, Response},
};
use std::collections::BTreeSet;

const CLASSIC: &str = "text/plain; version=0.0.4; charset=utf-8";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Answers a request with these metrics. They stay in `OpenMetrics` only if the request asks for that.
pub(crate) fn page(request: &HeaderMap, open_metrics: String) -> Response {
    let (kind, text) = if prefers_open_metrics(request) {
        (OPEN_METRICS, open_metrics)
    } else {
        (CLASSIC, to_classic(&open_metrics))
    };
    ([(header::CONTENT_TYPE, kind), (header::VARY, "accept")], text).into_response()
}

fn prefers_open_metrics(request: &HeaderMap) -> bool {
    let weight_of = |kind| {
        let lists = request.get_all(header::ACCEPT).iter().filter_map(|list| list.to_str().ok());
        let ranges = lists.flat_map(|list| list.split(','));
        ranges.filter_map(|range| weight(range, kind)).fold(0.0, f32::max)
    };

    let open_metrics = weight_of(OPEN_METRICS);
    open_metrics > 0.0 && open_metrics >= weight_of(CLASSIC)
}

/// The weight of an entry of `Accept`, if it names this content type and no other version of it.
fn weight(range: &str, kind: &str) -> Option<f32> {
    let [wanted, offered] = [range, kind].map(|it| it.split(';').next().unwrap_or_default().trim());
    let version = parameter(range, "version");
    let has_version = version.is_none() || version == parameter(kind, "version");
    if !wanted.eq_ignore_ascii_case(offered) || !has_version {
        return None;
    }

    parameter(range, "q").unwrap_or("1").parse().ok()
}

fn parameter<'a>(range: &'a str, name: &str) -> Option<&'a str> {
    let mut parameters = range.split(';').filter_map(|part| part.trim().split_once('='));
    let (_, value) = parameters.find(|(key, _)| key.eq_ignore_ascii_case(name))?;
    Some(value.trim_matches('"'))
}

/// The classic format has no units and no last line, and it describes a counter by the name of its samples.
fn to_classic(open_metrics: &str) -> String {
    let types = open_metrics.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let counters: BTreeSet<&str> = types.filter_map(|it| it.strip_suffix(" counter")).collect();

    let mut classic = String::with_capacity(open_metrics.len());
    for line in open_metrics.lines() {
        let mut words = line.splitn(4, ' ');
        let words: [&str; 4] = std::array::from_fn(|_| words.next().unwrap_or_default());

        match words {
            ["#", "UNIT" | "EOF", ..] => {}
            ["#", keyword, name, rest] if counters.contains(name) => {
                classic.extend(["# ", keyword, " ", name, "_total ", rest, "\n"]);
            }
            _ => classic.extend([line, "\n"]),
        }
    }
    classic
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_metrics_is_chosen_only_on_request() {
        for (accept, is_chosen) in [
            ("", false),
            ("*/*", false),
            ("text/plain", false),
            ("text/html,application/xml;q=0.9,*/*;q=0.8", false),
            ("application/openmetrics-text", true),
            ("text/html, Application/OpenMetrics-Text; version=\"1.0.0\"; q=0.1", true),
            ("application/openmetrics-text;q=0", false),
            ("application/openmetrics-text;q=much", false),
            ("application/openmetrics-text;q=0.4,text/plain;version=0.0.4;q=0.5", false),
            ("application/openmetrics-text; version=0.0.1,text/plain;version=0.0.4;q=0.5", false),
            ("application/openmetrics-text;version=1.0.0;q=0.5,text/plain;q=0.2,*/*;q=0.1", true),
        ] {
            let request = HeaderMap::from_iter([(header::ACCEPT, accept.parse().unwrap())]);
            assert_eq!(prefers_open_metrics(&request), is_chosen, "{accept}");
        }
    }

    #[test]
    fn classic_format_has_the_same_samples() {
        let open_metrics = "# HELP sent Sent messages.\n# TYPE sent counter\nsent_total{to=\"a b c\"} 3\n\
                            # TYPE sent_bytes gauge\n# UNIT sent_bytes bytes\nsent_bytes 7\n# EOF\n";
        let classic = "# HELP sent_total Sent messages.\n# TYPE sent_total counter\nsent_total{to=\"a b c\"} 3\n\
                       # TYPE sent_bytes gauge\nsent_bytes 7\n";

        assert_eq!(to_classic(open_metrics), classic);
    }
}
