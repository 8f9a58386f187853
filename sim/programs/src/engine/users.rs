//! Looks up the key `user` of a service, as Docker does.

use crate::machine::Credentials;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct User {
    pub(super) credentials: Credentials,
    pub(super) home: String,
}

/// Returns the fields of each line of `/etc/passwd` or `/etc/group`, with the ID in the third one.
fn entries(file: &str) -> impl Iterator<Item = (u32, Vec<&str>)> {
    let lines = file.lines().map(|line| line.split(':').collect::<Vec<_>>());
    lines.filter_map(|fields| Some((fields.get(2)?.parse().ok()?, fields)))
}

/// A number need not be in the file, and then has no fields.
fn find<'a>(name: &str, file: &'a str) -> Option<(u32, Vec<&'a str>)> {
    let number = name.parse::<u32>().ok().filter(|&id| id < u32::MAX);
    let listed = entries(file).find(|(id, fields)| fields[0] == name || Some(*id) == number);
    listed.or(number.map(|id| (id, Vec::new())))
}

impl User {
    pub(super) fn of_machine(text: &str) -> Result<User, String> {
        let read = |path| std::fs::read_to_string(path).unwrap_or_default();
        User::find(text, &read("/etc/passwd"), &read("/etc/group"))
    }

    /// `text` is `USER` or `USER:GROUP`, with names or numbers. Without a group, the user gets all
    /// groups that the two files name.
    pub(super) fn find(text: &str, users: &str, groups: &str) -> Result<User, String> {
        let (name, group) =
            text.split_once(':').map_or((text, None), |(name, group)| (name, Some(group)));
        let missing = |kind: &str, name: &str, file: &str| {
            format!(
                "the {kind} `{}` does not exist: expected a number, or a name in {file}",
                name.escape_debug()
            )
        };
        let (user, fields) =
            find(name, users).ok_or_else(|| missing("user", name, "/etc/passwd"))?;
        let mut all = Vec::new();
        if let Some(group) = group {
            all.push(find(group, groups).ok_or_else(|| missing("group", group, "/etc/group"))?.0);
        } else {
            all.push(fields.get(3).and_then(|id| id.parse().ok()).unwrap_or(0));
            let has_user = |list: &&str| list.split(',').any(|it| fields.first() == Some(&it));
            let listed =
                entries(groups).filter(|(id, it)| *id != all[0] && it.get(3).is_some_and(has_user));
            all.extend(listed.map(|(id, _)| id).collect::<Vec<_>>());
        }
        let home = (*fields.get(5).unwrap_or(&"/")).to_owned();
        Ok(User { credentials: Credentials::new(user, all[0], all), home })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_and_groups_have_names_or_numbers() {
        let (users, groups) =
            ("broken\ndb:x:7:8::/var/db:/bin/sh\n", "db:x:8:\nssl:x:5:web,db\nnone:x:6:\n");
        let find = |text| User::find(text, users, groups).map(|it| (it.credentials, it.home));
        let db = |group, all| Ok((Credentials::new(7, group, all), "/var/db".to_owned()));
        assert_eq!((find("db"), find("7")), (db(8, vec![5, 8]), db(8, vec![5, 8])));
        assert_eq!((find("db:ssl"), find("db:99")), (db(5, vec![5]), db(99, vec![99])));
        assert_eq!(find("1000"), Ok((Credentials::new(1000, 0, vec![0]), "/".to_owned())));
        assert!(find("web").unwrap_err().starts_with("the user `web` does not exist"));
        assert!(find("db:").unwrap_err().starts_with("the group `` does not exist"));
    }
}
