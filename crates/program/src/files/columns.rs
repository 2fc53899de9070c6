//! Finds the name, address and port among the columns of a header or the fields of a JSON object.

/// Labels of names, the most specific first.
const NAMES: [&str; 8] = ["name", "node", "peer", "machine", "id", "nome", "nom", "nombre"];
/// Labels of addresses, the most specific first.
const ADDRESSES: [&str; 16] = [
    "host",
    "ip",
    "ipaddress",
    "ipaddr",
    "address",
    "addr",
    "adresse",
    "endereço",
    "endereco",
    "dirección",
    "direccion",
    "hostname",
    "hostport",
    "endpoint",
    "url",
    "uri",
];
/// Address labels that mean the name if there is another address column.
const HOSTS: [&str; 2] = ["host", "hostname"];

/// The indexes of the recognized labels.
pub(super) struct Columns {
    pub(super) name: Option<usize>,
    pub(super) address: Option<usize>,
    pub(super) port: Option<usize>,
}

impl Columns {
    /// Finds the columns by their labels, ignoring case and punctuation.
    pub(super) fn find<'a>(labels: impl IntoIterator<Item = &'a str>) -> Self {
        let labels: Vec<String> = labels.into_iter().map(normalized).collect();
        let find = |wanted: &[&str]| {
            wanted.iter().find_map(|wanted| labels.iter().position(|label| label == wanted))
        };

        let mut name = find(&NAMES);
        let mut address = find(&ADDRESSES);
        if name.is_none()
            && let Some(host) = find(&HOSTS)
        {
            let others: Vec<&str> =
                ADDRESSES.into_iter().filter(|label| *label != labels[host]).collect();
            if let Some(other) = find(&others) {
                name = Some(host);
                address = Some(other);
            }
        }

        Self { name, address, port: find(&["port", "portnumber", "tcpport", "porta", "puerto"]) }
    }
}

/// Makes "IP-Address" and `ip_address` the same label.
fn normalized(label: &str) -> String {
    let letters = label.chars().filter(|c| c.is_alphanumeric());
    letters.flat_map(char::to_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_variants_are_found() {
        let find = |labels: &str| {
            let Columns { name, address, port } = Columns::find(labels.split(','));
            (name, address, port)
        };
        assert_eq!(find("name,host,port"), (Some(0), Some(1), Some(2)));
        assert_eq!(find("ID,Name,IP Address,Port"), (Some(1), Some(2), Some(3)));
        assert_eq!(find("host,ip"), (Some(0), Some(1), None));
        assert_eq!(find("hostname,url,role"), (Some(0), Some(1), None));
        assert_eq!(find("port,host"), (None, Some(1), Some(0)));
        assert_eq!(find("p1,p2"), (None, None, None));
    }
}
