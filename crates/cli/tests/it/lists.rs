//! A list of machines is read correctly, or refused with its cause. Messages keep the names of the user.

use crate::harness::{Dir, Group, assert_contains, free_ports};
use serde_json::Value;

/// The address on which p1 listens with this list. Without neighbors, it connects to nobody.
fn address_of_p1(dir: &Dir, text: &str) -> Value {
    dir.write("machines.txt", text);
    dir.start("gossip p1 --neighbors '' --output json").wait_for("ready")["listen"].clone()
}

#[test]
fn other_columns_and_titles_change_no_machine() {
    let dir = Dir::new();

    for table in [
        "name,location,host\np1,\"rack 1, left\",$HOST:$PORT\np2,,$HOST:2",
        "name;location;host;port\np1;\"a;\"\"b\"\"\r\nc\";$HOST;$PORT\np2;;$HOST;2",
        "Name\tSeat #\tIP\tPort\np1\track #1\t$HOST\t$PORT # mine\np2\t\t$HOST\t2",
        "\"Room; floor\",name,host\n\"B; 2\",p1,$HOST:$PORT\n,p2,$HOST:2",
        "Spring term,,\n,,\np1,$HOST,$PORT\np2,$HOST,2",
        "p1;$HOST;$PORT;my laptop\np2;$HOST;2;rack 1",
        "name,host\np1,$HOST:$PORT\nname,host\np2,$HOST:2",
    ] {
        let [port] = free_ports();
        let table = table.replace("$HOST", "127.0.0.1").replace("$PORT", &port.to_string());

        dir.write("machines.txt", &table);
        dir.run("gossip p9").is_refused("which lists p1, p2\n");
        assert_eq!(address_of_p1(&dir, &table), format!("127.0.0.1:{port}"), "{table}");
    }

    dir.write("machines.txt", "IP Address\n127.0.0.1\n127.0.0.2");
    dir.run("gossip p9").is_refused("which lists 127.0.0.1:7464, 127.0.0.2:7464\n");
}

#[test]
fn quote_in_a_comment_hides_no_machine() {
    let dir = Dir::new();

    for text in [
        "# name,\"host\np1,h,1\np2,h,2",
        "p1,h,1\r\n# old,\"x\r\np2,h,2\r\n# a,b\"\r\n",
        "name;host\n  // was;\"p0\np1;h:1\np2;h:2",
    ] {
        dir.write("machines.txt", text);
        dir.run("gossip p9").is_refused("which lists p1, p2\n");
    }
}

#[test]
fn lines_may_differ_in_their_separators() {
    let dir = Dir::new();

    for text in [
        "p2;localhost;2\np1,127.0.0.1,$PORT",
        "name,host,port\np1;127.0.0.1;$PORT\np2,localhost,2",
        "p2 localhost 2 laptop; old\np1,127.0.0.1,$PORT",
        "p1 127.0.0.1, $PORT\np2 localhost, 2",
        "p1, 127.0.0.1 $PORT\np2, localhost 2",
        "127.0.0.1, p1 $PORT\n127.0.0.1, p2 2",
    ] {
        let [port] = free_ports();
        let text = text.replace("$PORT", &port.to_string());
        assert_eq!(address_of_p1(&dir, &text), format!("127.0.0.1:{port}"), "{text}");
    }
}

#[test]
fn line_with_two_machines_is_refused() {
    let dir = Dir::new();

    for (text, reason) in [
        ("web1:7464,web2:7464", "1:11: web1:7464 and web2:7464 are both addresses"),
        ("web1:7464 web2:7464", "1:11: web1:7464 and web2:7464 are both addresses"),
        ("10.0.0.4;10.0.0.5", "1:10: 10.0.0.4 and 10.0.0.5 are both addresses"),
        ("10.0.0.4 p1 10.0.0.5 p2", "1:13: 10.0.0.4 and 10.0.0.5 are both addresses"),
        ("p1=h:1,p2=h:2", "1:8: unexpected \"p2\""),
        ("name,host\np1,h:1,p2,h:2", "2:8: this line has 4 values, but the title line has 2"),
    ] {
        dir.write("machines.txt", text);
        dir.run("gossip p9").is_refused(&format!("machines.txt:{reason}"));
    }
}

#[test]
fn table_with_doubtful_cells_is_refused() {
    let dir = Dir::new();

    for (text, reason) in [
        ("name,location,host\np1,rack 1, left,h", "2:17: this line has 4 values"),
        ("name,location,host,note\np1,rack 1, left,h,", "2:12: this line has 5 values"),
        ("name,location,host\np1,rack,", "2:1: the host is missing"),
        ("name,host,note\np1,h:1,\"mine\np2,h:2,", "2:8: this cell lacks its closing quote"),
        ("p1,h,#N/A\np2,h,2", "1:6: #N/A is an error of the spreadsheet"),
        ("Spring term\np1,h,1", "1:1: this line is no row of the table"),
        ("Ana Silva,7001", "1:1: a name cannot contain blanks"),
        ("Server,IP\nweb1,10.0.0.4", "1:1: this title line does not say"),
        ("Name\tServer\nweb1\t10.0.0.4", "1:1: this title line does not say"),
    ] {
        dir.write("machines.txt", text);
        dir.run("gossip p9").is_refused(&format!("machines.txt:{reason}"));
    }
}

#[test]
fn owner_of_a_data_directory_keeps_its_line() {
    let mut group = Group::new(1);
    let host = group.dir.shell("uname -n");
    group.dir.write("machines.txt", format!("web1:7464,{}:{}", host.trim(), group.ports[0]));

    // Without --name, the agent finds its line by the host.
    for name in ["--name web1:7464", ""] {
        let flags = "--join machines.txt --listen 127.0.0.1 --data-dir data";
        let agent = group.start_line(0, &format!("agent {name} {flags}"));
        assert_eq!(agent.first("ready")["node"], "web1:7464");
        group.wait_view();
        group.stop();
    }
}

#[test]
fn errors_keep_the_names_of_peers_and_files() {
    let dir = Dir::new();

    for program in ["tokenring", "gossip", "multicast"] {
        for (text, reason) in [
            ("node h 1\nnode h 2", "my nodes:2:1: the name node is used twice"),
            ("p1 h 1\nmember", "the host of member is missing; write member 127.0.0.1 7001"),
            ("members h 1\np2 h 1", "h:1 is already the address of members"),
        ] {
            dir.write("my nodes", text);
            dir.run(&format!("{program} p1 --peers 'my nodes'")).is_refused(reason);
        }
    }
}

#[test]
fn answers_keep_the_words_that_were_typed() {
    let (dir, _) = Dir::listing(["p1"]);
    let ended = dir.start("gossip p1 --neighbors ''").pipe("/register node\n");

    assert_contains(&ended.stderr, "/register node HOST:PORT");
}
