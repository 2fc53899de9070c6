//! Agents whose keys change or differ. The script `rotation` has all steps of SECURITY.md.

use crate::harness::{Group, assert_contains};

const FLAGS: &str = "--data-dir $NAME --group-key group.key";

#[test]
fn running_agent_follows_its_key_file() {
    let mut group = Group::new(2);
    group.dir.run("key generate group.key").ok();
    group.dir.run("key generate new.key").ok();
    group.join(0, FLAGS);

    // The second agent never has the old key, so it joins only after the first has read the file again.
    group.dir.shell("cp group.key old.key && mv new.key group.key");
    group.join(1, FLAGS);
    group.ok(1, "lock nightly -- true");

    let late = group.agent_line(2, &format!("--group-key old.key --join {}", group.address(0)));
    group.dir.start(&late).wait_text("it has a different key or authority than this node");
    group.stop();
}

#[test]
fn wrong_key_is_not_taken_for_death() {
    let mut group = Group::new(3);
    group.dir.run("key generate group.key").ok();
    group.dir.run("key generate other.key").ok();
    (0..3).for_each(|index| group.join(index, FLAGS));
    group.kill(&[2]);
    let flags = format!("--data-dir $NAME --group-key other.key --join {}", group.address(0));
    let mut agent = group.dir.start(&group.agent_line(2, &flags));
    agent.wait_text("They are running, but refuse the connection: see \"no link to …\" above");
    let refused = group.run(2, "force --dead web1,web2");
    assert_ne!(refused.code, Some(0));
    assert_contains(&refused.stderr, "something answers at");
    // The user can confirm that the answering machine is another one.
    group.ok(2, "force --dead web1,web2 --anyway");
}
