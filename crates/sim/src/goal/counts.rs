//! The statistics of a run.

/// Counts of what happened in a run. A run without activity proves nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Granted locks.
    pub grants: u64,
    /// Grants to another node than the previous grant.
    pub hand_offs: u64,
    /// Refused attempts to get a lock at once.
    pub busy: u64,
    /// Cancelled lock requests.
    pub cancelled: u64,
    /// Hops of circulating tokens.
    pub hops: u64,
    /// Holds that clients have taken.
    pub holds: u64,
    /// Renewals that have extended a hold.
    pub renewals: u64,
    /// Holds that were broken.
    pub broken: u64,
    /// Holds that have become ordinary guards again.
    pub returned: u64,
    /// Holds that an agent has continued after its restart.
    pub resumed: u64,
    /// Failures that healthy holders have outlasted.
    pub outlasted: u64,
    /// Delivered messages, over all members.
    pub deliveries: u64,
    /// Received rumors, over all nodes.
    pub rumors: u64,
    /// Changes of values, over all nodes.
    pub values: u64,
    /// Members that left gracefully.
    pub leaves: u64,
    /// Refused bootstraps.
    pub refused_starts: u64,
    /// Installed views after the first one, over all members.
    pub views: u64,
    /// Instances that joined an existing group.
    pub joins: u64,
    /// Observers that became members.
    pub promoted: u64,
    /// Members that became observers.
    pub retired: u64,
    /// Machines of a fleet that new ones have replaced.
    pub replaced: u64,
    /// Members that were removed because they were too slow.
    pub evicted: u64,
    /// Lost guards.
    pub lost: u64,
    /// Regenerated tokens.
    pub regenerated: u64,
    /// Groups that wait for ever, each with an [excuse](crate::excuse::Kind::Standstill).
    pub stuck: u64,
}

impl Counts {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        self.grants += other.grants;
        self.hand_offs += other.hand_offs;
        self.busy += other.busy;
        self.cancelled += other.cancelled;
        self.hops += other.hops;
        self.holds += other.holds;
        self.renewals += other.renewals;
        self.broken += other.broken;
        self.returned += other.returned;
        self.resumed += other.resumed;
        self.outlasted += other.outlasted;
        self.deliveries += other.deliveries;
        self.rumors += other.rumors;
        self.values += other.values;
        self.leaves += other.leaves;
        self.refused_starts += other.refused_starts;
        self.views += other.views;
        self.joins += other.joins;
        self.promoted += other.promoted;
        self.retired += other.retired;
        self.replaced += other.replaced;
        self.evicted += other.evicted;
        self.lost += other.lost;
        self.regenerated += other.regenerated;
        self.stuck += other.stuck;
    }
}
