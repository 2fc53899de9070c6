//! How much a node requests at a time when it has missed many rumors.

use super::*;

/// The requests of a node that catches up from one neighbour.
#[derive(Default)]
struct CatchUp {
    /// The sequence numbers of each unanswered request.
    requests: VecDeque<Vec<u64>>,
    /// The number of steps that have sent requests.
    rounds: u32,
    /// The largest number of rumors that were requested and had not arrived.
    outstanding_max: usize,
}

impl CatchUp {
    /// Catches up on `missed` rumors of this size. The neighbour sends one per `interval`.
    fn run(missed: u64, bytes: usize, interval: Duration) -> Self {
        let mut node = TestNode::with_record(tree(), &[1]);
        let mut run = Self::default();
        node.receive(1, digest(9, missed + 1));
        run.wait(&mut node, Duration::from_millis(50));

        let content = user(vec![0; bytes].into());
        let answer_len = WANT_RUMORS.min(WANT_BYTES.div_ceil(bytes));
        while let Some(request) = run.requests.pop_front() {
            assert!(run.rounds == 1 || request.len() <= answer_len, "exceeds one answer");

            for (at, sequence) in request.iter().enumerate().take(answer_len) {
                let later: usize = run.requests.iter().map(Vec::len).sum();
                run.outstanding_max = run.outstanding_max.max(request.len() - at + later);
                run.wait(&mut node, interval);
                node.receive(1, rumor_with(origin(9), *sequence, 1, content.clone()));
            }
            run.wait(&mut node, Duration::ZERO);
        }

        let status = node.status();
        assert_eq!((status.missing, status.repaired, status.duplicates), (0, missed, 0));
        run
    }

    fn wait(&mut self, node: &mut TestNode, span: Duration) {
        for effects in node.run(Timer::Want, span) {
            let before = self.requests.len();
            for message in sent_to(1, effects) {
                let Message::Want { ranges, .. } = message else { continue };
                let sequences = ranges.iter().flat_map(|range| range.first..=range.last);
                self.requests.push_back(sequences.collect());
            }
            self.rounds += u32::from(self.requests.len() > before);
        }
    }
}

#[test]
fn fast_answers_grow_requests_eightfold() {
    let run = CatchUp::run(10_000, 64, Duration::from_nanos(1));
    assert_eq!((run.rounds, run.outstanding_max), (6, 10_000 - 5 * 256));
}

/// New rumors have to wait behind the answers.
#[test]
fn requests_cover_a_quarter_of_a_second() {
    let run = |micros| CatchUp::run(10_000, 64, Duration::from_micros(micros));
    let slow = run(1000).outstanding_max;
    let fast = run(100).outstanding_max;
    assert!(slow == 256 && (2000..=2600).contains(&fast), "{slow}, {fast}");
}

/// An answer holds nine of these rumors. The first answer shows their size.
#[test]
fn requests_adapt_to_large_rumors() {
    let outstanding = CatchUp::run(1000, 60_000, Duration::from_nanos(1)).outstanding_max;
    assert!((300..=360).contains(&outstanding), "{outstanding}");
}
