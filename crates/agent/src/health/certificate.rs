//! Judges the certificate that an agent uses, and its files.

pub(super) mod keys;

use super::finding::Verdict;
use roundelay_client::{api::v1::Certificate, description::observed};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// A certificate should be renewed before this fraction of its lifetime remains.
const RENEWAL_DIVISOR: u32 = 10;

pub(super) fn certificate(files: Option<&Certificate>, now: SystemTime) -> Verdict {
    let Some(files) = files else { return Ok(observed("not used")) };
    let in_use = files.in_use.as_deref();
    if !files.problem.is_empty() {
        let effect = in_use.map(|in_use| effect_of_problem(in_use, now));
        let problem = observed(files.problem.clone() + &effect.unwrap_or_default());
        return Err(problem.with_headline("the key or the certificate cannot be used".into()));
    }
    if files.valid_until == 0 {
        return Ok(observed("derived from the group key and renewed automatically"));
    }

    let left = time_left(files, now);
    let lifetime = Duration::from_secs(files.valid_until.saturating_sub(files.valid_from));
    if left < lifetime / RENEWAL_DIVISOR {
        let remedy = "replace the file, and the agent reads it without a restart";
        return Err(observed(format!("expires in {}", rounded(left))).with_hint(remedy));
    }

    let valid = format!("valid for another {}", rounded(left));
    if in_use.is_some_and(|in_use| in_use.valid_until != files.valid_until) {
        let renewed = observed(format!("the new file is {valid}"));
        return Ok(renewed.with_detail("the agent reads it within ten seconds"));
    }
    Ok(observed(valid))
}

/// Describes how the agent continues while its files cannot be used.
fn effect_of_problem(in_use: &Certificate, now: SystemTime) -> String {
    if !in_use.problem.is_empty() {
        return ". The certificate in use is no longer valid, so all new connections between this agent and \
                others fail"
            .into();
    }
    let previous = match in_use.valid_until {
        0 => "key".into(),
        _ => format!("certificate, which is valid for another {}", rounded(time_left(in_use, now))),
    };
    format!(". The agent keeps using the previous {previous}, but could not restart")
}

fn time_left(certificate: &Certificate, now: SystemTime) -> Duration {
    let end = UNIX_EPOCH + Duration::from_secs(certificate.valid_until);
    end.duration_since(now).unwrap_or_default()
}

/// Rounds down to the largest unit that fits at least twice.
fn rounded(time: Duration) -> String {
    let seconds = time.as_secs();
    let mut units = [(86_400, "days"), (3600, "hours"), (60, "minutes")].into_iter();
    let (length, unit) = units.find(|(length, _)| seconds >= 2 * length).unwrap_or((1, "seconds"));
    format!("{} {unit}", seconds / length)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn valid(valid_from: u64, valid_until: u64) -> Certificate {
        Certificate { valid_from, valid_until, ..Certificate::default() }
    }

    fn judge(files: Certificate, in_use: Option<Certificate>) -> Verdict {
        let files = Certificate { in_use: in_use.map(Box::new), ..files };
        certificate(Some(&files), UNIX_EPOCH + Duration::from_secs(1000))
    }

    #[test]
    fn expiring_certificate_is_named() {
        let is_ok = |from, until| judge(valid(from, until), None).is_ok();
        assert!(is_ok(0, 0) && is_ok(0, 1200) && is_ok(900, 1100));
        assert!(!is_ok(0, 1100) && !is_ok(0, 999));
    }

    #[test]
    fn files_and_certificate_in_use_are_told_apart() {
        let bad = || Certificate { problem: "bad".into(), ..Certificate::default() };
        let problem = |in_use| judge(bad(), in_use).unwrap_err().text;
        assert_eq!(problem(None), "bad");
        assert!(problem(Some(valid(0, 0))).contains("keeps using the previous key"));
        assert!(problem(Some(valid(0, 1600))).contains("which is valid for another 10 minutes"));
        assert!(problem(Some(bad())).contains("no longer valid"));

        let renewed = judge(valid(900, 9000), Some(valid(0, 1001))).unwrap().text;
        assert!(renewed.starts_with("the new file is valid for another 2 hours"), "{renewed}");
    }
}
