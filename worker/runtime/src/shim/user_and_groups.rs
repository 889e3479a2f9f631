//! Resolves the user and groups that a task runs as.
//!
//! They are read from the task's own `/etc/passwd` and `/etc/group`, not through the C library:
//! that would query directory services over the task's network.

use super::setup_error::{SetupError, step};
use std::path::Path;
use std::{fs, io};

/// A user with its groups and home directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Account {
    pub(super) uid: u32,
    pub(super) gid: u32,
    pub(super) groups: Vec<u32>,
    pub(super) home: String,
}

/// Looks up `user`, `uid`, `user:group` or `uid:gid`; root if absent. `groups` are the names or
/// GIDs of additional supplementary groups.
pub(super) fn find(wanted: Option<&str>, groups: &[String]) -> Result<Account, SetupError> {
    let read = || Accounts::read().map_err(step("cannot read the task's users and groups"));
    let mut account = match wanted {
        None => Account { uid: 0, gid: 0, groups: Vec::new(), home: "/root".to_owned() },
        Some(wanted) => {
            let accounts = read()?;
            resolve(wanted, &accounts.passwd, &accounts.group)?
        }
    };
    if !groups.is_empty() {
        let accounts = read()?;
        for name in groups {
            let gid = accounts.group(name).ok_or_else(|| SetupError::NoSuchGroup(name.clone()))?;
            account.groups.push(gid);
        }
    }
    Ok(account)
}

/// The users and groups of a task.
#[derive(Debug)]
pub(super) struct Accounts {
    passwd: String,
    group: String,
}

impl Accounts {
    pub(super) fn read() -> io::Result<Self> {
        Ok(Self {
            passwd: fs::read_to_string("/etc/passwd")?,
            group: fs::read_to_string("/etc/group")?,
        })
    }

    /// Returns the UID of a name or number.
    pub(super) fn user(&self, name: &str) -> Option<u32> {
        find_number(&self.passwd, name)
    }

    /// Lists the UID and the home directory of each user that has one.
    pub(super) fn homes(&self) -> impl Iterator<Item = (u32, &Path)> {
        self.passwd.lines().filter_map(|line| {
            let mut fields = line.split(':');
            let uid: u32 = fields.nth(2)?.parse().ok()?;
            let home = Path::new(fields.nth(2)?);
            home.is_absolute().then_some((uid, home))
        })
    }

    /// Returns the GID of a name or number.
    pub(super) fn group(&self, name: &str) -> Option<u32> {
        find_number(&self.group, name)
    }
}

fn find_number(table: &str, name: &str) -> Option<u32> {
    let named = || {
        let line = table.lines().find(|line| line.split(':').next() == Some(name))?;
        line.split(':').nth(2)?.parse().ok()
    };
    name.parse().ok().or_else(named)
}

/// Returns the UID and GID of `user[:group]`, given the contents of /etc/passwd and /etc/group.
pub(crate) fn resolve_account(user: &str, passwd: &str, group: &str) -> Result<(u32, u32), String> {
    let account = resolve(user, passwd, group).map_err(|error| error.message())?;
    Ok((account.uid, account.gid))
}

fn resolve(wanted: &str, passwd: &str, group: &str) -> Result<Account, SetupError> {
    let (user, named_group) = match wanted.split_once(':') {
        Some((user, group)) => (user, Some(group)),
        None => (wanted, None),
    };
    let fields = |line: &'_ str| line.split(':').map(str::to_owned).collect::<Vec<_>>();
    // A number is a UID even if a user has that name, as with Docker.
    let by_number: Option<u32> = user.parse().ok();
    let entry = passwd.lines().map(fields).find(|entry| match by_number {
        Some(uid) => number(entry, 2) == Some(uid),
        None => entry.first().is_some_and(|name| name == user),
    });
    let uid = by_number
        .or_else(|| number(entry.as_ref()?, 2))
        .ok_or_else(|| SetupError::NoSuchUser(user.to_owned()))?;
    let own_gid = entry.as_ref().and_then(|entry| number(entry, 3)).unwrap_or(0);
    let home = entry.as_ref().and_then(|entry| entry.get(5).cloned());
    let home = home.filter(|home| !home.is_empty()).unwrap_or_else(|| "/".to_owned());

    let group_entries: Vec<_> = group.lines().map(fields).collect();
    if let Some(named) = named_group {
        let gid = named
            .parse()
            .ok()
            .or_else(|| {
                let entry = group_entries.iter().find(|e| e.first().is_some_and(|g| g == named))?;
                number(entry, 2)
            })
            .ok_or_else(|| SetupError::NoSuchGroup(named.to_owned()))?;
        return Ok(Account { uid, gid, groups: vec![gid], home });
    }
    // Supplementary groups. They are dropped on purpose when a group is given.
    let name = entry.as_ref().and_then(|entry| entry.first());
    let member = |entry: &&Vec<String>| {
        entry
            .get(3)
            .is_some_and(|members| members.split(',').any(|m| Some(m) == name.map(String::as_str)))
    };
    let mut groups = vec![own_gid];
    groups.extend(group_entries.iter().filter(member).filter_map(|entry| number(entry, 2)));
    Ok(Account { uid, gid: own_gid, groups, home })
}

fn number(entry: &[String], field: usize) -> Option<u32> {
    entry.get(field)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSWD: &str = "root:x:0:0:root:/root:/bin/sh\nwww:x:33:34:w:/var/www:/bin/false\n";
    const GROUP: &str = "root:x:0:\nwww:x:34:\nlogs:x:4:syslog,www\n";

    #[test]
    fn a_user_name_resolves_its_groups_and_home() {
        let account = resolve("www", PASSWD, GROUP).unwrap();
        assert_eq!((account.uid, account.gid), (33, 34));
        assert_eq!(account.groups, [34, 4]);
        assert_eq!(account.home, "/var/www");
    }

    #[test]
    fn a_number_needs_no_entry() {
        let account = resolve("5000", PASSWD, GROUP).unwrap();
        assert_eq!((account.uid, account.gid, account.home.as_str()), (5000, 0, "/"));
    }

    #[test]
    fn a_named_group_replaces_the_accounts_own() {
        let account = resolve("www:logs", PASSWD, GROUP).unwrap();
        assert_eq!((account.gid, account.groups), (4, vec![4]));
    }

    #[test]
    fn unknown_names_are_rejected() {
        assert!(matches!(resolve("nobody", PASSWD, GROUP), Err(SetupError::NoSuchUser(_))));
        assert!(matches!(resolve("www:x", PASSWD, GROUP), Err(SetupError::NoSuchGroup(_))));
    }
}
