//! Decides which users of this machine an agent serves: root, its own user, the members of its
//! Unix group, and those of `--allow-user`.

use crate::args::Agent;
use futures_util::future::BoxFuture;
use nix::unistd::{Gid, Group, Uid, User};
use roundelay::{
    LocalPeers,
    host::{net::TcpStream, thread::spawn_blocking},
};
use roundelay_client::socket_owner;
use roundelay_program::Usage;
use std::{fs, io, sync::Arc, time::Duration};
use tokio::{sync::Semaphore, time::timeout};

/// The value of `--allow-user` that admits every user.
const EVERYBODY: &str = "*";
/// The usual name and id of the user that stands for unknown ones.
const NOBODY: &str = "nobody";
const DEFAULT_OVERFLOW_ID: u32 = 65_534;
/// The user database may be on another machine. If it hangs, it must not take all threads.
const LOOKUPS_MAX: usize = 4;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// The users of this machine who may use a program. The default is that of a program without `--allow-user`.
#[derive(Clone, Debug)]
pub struct LocalUsers {
    /// The users who need no lookup.
    known: Vec<Uid>,
    group: Gid,
    admits_everybody: bool,
    /// Whether the program has `--allow-user`.
    has_setting: bool,
    /// Whether the agent links to any process that it calls (`--insecure`).
    trusts_callees: bool,
    lookups: Arc<Semaphore>,
}

impl Default for LocalUsers {
    fn default() -> Self {
        Self {
            known: vec![Uid::from_raw(0), Uid::effective()],
            group: Gid::effective(),
            admits_everybody: false,
            has_setting: false,
            trusts_callees: false,
            lookups: Arc::new(Semaphore::new(LOOKUPS_MAX)),
        }
    }
}

impl LocalUsers {
    pub(crate) fn of_agent(args: &Agent) -> Result<Self, Usage> {
        let mut users =
            Self { has_setting: true, trusts_callees: args.security.insecure, ..Self::default() };

        for user in &args.allow_user {
            if user == EVERYBODY {
                users.admits_everybody = true;
            } else {
                users.known.push(find_user(user)?);
            }
        }
        Ok(users)
    }

    /// Says what happens to local clients if the system cannot name them.
    pub fn limitation(&self) -> Option<String> {
        let error = socket_owner::check_support().err().filter(|_| !self.admits_everybody)?;
        Some(self.describe_limitation(&error))
    }

    fn describe_limitation(&self, error: &io::Error) -> String {
        const CAUSE: &str = "this system cannot name the user of a TCP connection";

        if error.kind() != io::ErrorKind::Unsupported {
            format!("local users are refused at 127.0.0.1: {}", self.unnamed(error))
        } else if self.has_setting {
            format!("{CAUSE}, so the agent serves every local user; --socket-only limits that")
        } else {
            format!("{CAUSE}, so this program serves every local user")
        }
    }

    /// Checks the client of a loopback connection. An error has the reason to refuse it, and the remedy. Its kind is
    /// `ResourceBusy` if a later attempt may succeed.
    pub async fn check_client(&self, stream: &TcpStream) -> io::Result<()> {
        self.check(stream, socket_owner::of_client).await
    }

    async fn check(
        &self,
        stream: &TcpStream,
        owner: fn(&TcpStream) -> io::Result<u32>,
    ) -> io::Result<()> {
        if self.admits_everybody {
            return Ok(());
        }

        let user = match owner(stream) {
            Ok(user) => Uid::from_raw(user),
            Err(error) if error.kind() == io::ErrorKind::Unsupported => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotConnected => {
                return Err(io::ErrorKind::NotFound.into());
            }
            Err(error) => return Err(io::Error::new(error.kind(), self.unnamed(&error))),
        };
        if self.known.contains(&user) {
            return Ok(());
        }

        let failure = match timeout(LOOKUP_TIMEOUT, self.look_up(user)).await {
            Ok(Ok(Membership::Member)) => return Ok(()),
            Ok(Ok(Membership::Outsider { user: name, group })) => {
                let refusal = if user == overflow_user() || name == NOBODY {
                    self.refusal_of_nobody(&name)
                } else {
                    self.refusal(&name, &group)
                };
                return Err(io::Error::new(io::ErrorKind::PermissionDenied, refusal));
            }
            Ok(Err(error)) => format!("cannot look up the groups of user {user}: {error}"),
            Err(_) => format!("the user database does not answer for user {user}; try again"),
        };
        Err(io::Error::new(io::ErrorKind::ResourceBusy, failure))
    }

    /// Nothing is cached, so a change of the Unix group applies to the next connection.
    async fn look_up(&self, user: Uid) -> io::Result<Membership> {
        let permit = Arc::clone(&self.lookups).acquire_owned().await.map_err(io::Error::other)?;
        let group = self.group;

        let found = spawn_blocking(move || {
            let _held_until_the_lookup_ends = permit;
            membership(user, group)
        });
        Ok(found.await??)
    }

    fn refusal(&self, user: &str, group: &str) -> String {
        let request = format!("ask an administrator to add {user} to the Unix group {group}");

        if self.has_setting && self.group.as_raw() == 0 {
            // The group of root gives far more than access to the agent.
            format!(
                "the agent does not serve the local user {user}; ask an administrator to start the agent with --allow-user {user}"
            )
        } else if self.has_setting {
            format!(
                "the agent does not serve the local user {user}; {request}, or to start the agent with \
                 --allow-user {user}"
            )
        } else {
            format!("this program does not serve the local user {user}; {request}")
        }
    }

    /// To admit this user by name or by group would admit everybody who shares it.
    fn refusal_of_nobody(&self, user: &str) -> String {
        let program = if self.has_setting { "the agent" } else { "this program" };
        let cause = format!(
            "{program} does not serve the local user {user}, which also stands for all users outside of its user \
             namespace"
        );

        if self.has_setting {
            format!(
                "{cause}; ask an administrator for access to a socket of the agent (--socket, --socket-mode)"
            )
        } else {
            format!("{cause}; connect as the user who runs it")
        }
    }

    fn unnamed(&self, error: &io::Error) -> String {
        let cause = format!("cannot tell which local user is connected ({error})");
        if !self.has_setting {
            return cause;
        }

        format!(
            "{cause}; allow AF_NETLINK in the sandbox of the agent, or use --socket. Only if all local users are \
             trusted, add --allow-user '{EVERYBODY}'"
        )
    }
}

impl LocalPeers for LocalUsers {
    fn check_caller<'a>(&'a self, stream: &'a TcpStream) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(self.check_client(stream))
    }

    fn check_callee<'a>(&'a self, stream: &'a TcpStream) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            if self.trusts_callees {
                return Ok(());
            }

            let checked = self.check(stream, socket_owner::of_server).await;
            checked.map_err(|error| {
                io::Error::new(error.kind(), format!("this agent refuses the link: {error}"))
            })
        })
    }
}

/// Returns the id that Linux reports for each user outside of the user namespace of this process.
fn overflow_user() -> Uid {
    let setting = fs::read_to_string("/proc/sys/kernel/overflowuid").unwrap_or_default();
    Uid::from_raw(setting.trim().parse().unwrap_or(DEFAULT_OVERFLOW_ID))
}

fn find_user(user: &str) -> Result<Uid, Usage> {
    if let Ok(id) = user.parse() {
        return Ok(Uid::from_raw(id));
    }

    let cause = match User::from_name(user) {
        Ok(Some(found)) => return Ok(found.uid),
        Ok(None) => format!("this machine has no user {user}"),
        Err(error) => format!("cannot look up the user {user}: {error}"),
    };
    Err(Usage(format!("--allow-user: {cause}; correct the name, or give the numeric id")))
}

enum Membership {
    Member,
    /// Has the names of both, or their ids.
    Outsider {
        user: String,
        group: String,
    },
}

fn membership(uid: Uid, gid: Gid) -> nix::Result<Membership> {
    // A container may have no user database at all, which some C libraries report as an error.
    let user = match User::from_uid(uid) {
        Err(nix::Error::ENOENT) => None,
        user => user?,
    };
    if let Some(user) = &user
        && is_member(user, gid)?
    {
        return Ok(Membership::Member);
    }

    let group = Group::from_gid(gid).ok().flatten();
    Ok(Membership::Outsider {
        user: user.map_or_else(|| uid.to_string(), |user| user.name),
        group: group.map_or_else(|| gid.to_string(), |group| group.name),
    })
}

#[cfg(target_os = "linux")]
fn is_member(user: &User, group: Gid) -> nix::Result<bool> {
    let name = std::ffi::CString::new(user.name.as_str()).map_err(|_| nix::Error::EINVAL)?;
    Ok(nix::unistd::getgrouplist(&name, user.gid)?.contains(&group))
}

#[cfg(not(target_os = "linux"))]
fn is_member(user: &User, group: Gid) -> nix::Result<bool> {
    let listed = Group::from_gid(group)?.is_some_and(|group| group.mem.contains(&user.name));
    Ok(listed || user.gid == group)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limitation_names_only_flags_that_the_program_has() {
        let agent = LocalUsers { has_setting: true, ..LocalUsers::default() };

        for kind in [io::ErrorKind::Unsupported, io::ErrorKind::PermissionDenied] {
            assert!(agent.describe_limitation(&kind.into()).contains("--socket"));
            assert!(!LocalUsers::default().describe_limitation(&kind.into()).contains("--"));
        }
    }
}
