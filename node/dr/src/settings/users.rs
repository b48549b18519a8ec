//! Compares a user of access control at two instances. Pure.
//!
//! Aligning never grants rights over a whole instance: only people create and change super users, and a disabled user
//! stays disabled. Differences of passwords never show their values.

use causeway_api::drift::Kind;
use causeway_rocketmq::BrokerUser;

use crate::settings::access::AccessChange;
use crate::settings::{Difference, Remedy, Setting, absence};

#[derive(Debug)]
pub struct UserPair<'a> {
    pub name: &'a str,
    /// User at the instance that takes producers; `None` if only the standby has it.
    pub primary: Option<&'a BrokerUser>,
    /// User on each broker of the standby.
    pub standby: Vec<(&'a str, Option<&'a BrokerUser>)>,
    /// True if Causeway itself signs with this user at the standby.
    pub is_own: bool,
    /// True if only the primary enforces rights: at the standby, every user may do everything.
    pub is_unlimited_there: bool,
}

impl UserPair<'_> {
    #[must_use]
    pub fn differences(&self) -> Vec<Difference> {
        let Some(here) = self.primary else {
            // Causeway's own user is only needed at the standby.
            let why = "only the standby has it, so the primary refuses its clients";
            let stays =
                Remedy::by_hand("it stays: if applications use it, create it at the primary with mqadmin createUser");
            let found = (!self.is_own).then(|| self.difference("exists", ("false", "true"), why, stays));
            return found.into_iter().collect();
        };
        let mut found = Vec::new();
        if let Some(there) = absence(&self.standby) {
            let remedy = if here.is_super {
                Remedy::by_hand("super users are not synced: create it with mqadmin createUser -t Super if needed")
            } else if self.is_unlimited_there {
                Remedy::by_hand(
                    "users may do everything there until authorizationEnabled is true: set it, and sync settings again",
                )
            } else {
                AccessChange::CreateUser(here.clone()).into()
            };
            found.push(self.difference("exists", ("true", &there), "the standby refuses clients of this user", remedy));
        }
        let any = |differs: fn(&BrokerUser, &BrokerUser) -> bool| {
            self.standby.iter().any(|(_, there)| there.is_some_and(|there| differs(here, there)))
        };
        let unless_super = |change: AccessChange| {
            if any(|here, there| here.is_super || there.is_super) {
                Remedy::by_hand("super users are not synced: use mqadmin updateUser")
            } else {
                change.into()
            }
        };
        if any(|here, there| here.password != there.password) {
            let why = "the standby refuses clients that use the password of the primary";
            let remedy = unless_super(AccessChange::SetPassword(here.password.clone()));
            found.push(self.difference("password", ("secret", "differs"), why, remedy));
        }
        if any(|here, there| here.is_super != there.is_super) {
            let text = |is_super: bool| if is_super { "Super" } else { "Normal" };
            let values = (text(here.is_super), text(!here.is_super));
            let remedy = Remedy::by_hand("user types are not synced: use mqadmin updateUser -t");
            found.push(self.difference("type", values, "a super user may do everything", remedy));
        }
        if any(|here, there| here.is_enabled != there.is_enabled) {
            let (values, remedy) = if here.is_enabled {
                let by_hand = "it is disabled at the standby: enable it with mqadmin updateUser -s enable";
                (("enable", "disable"), Remedy::by_hand(by_hand))
            } else {
                (("disable", "enable"), unless_super(AccessChange::Disable))
            };
            found.push(self.difference("status", values, "a disabled user has no access", remedy));
        }
        found
    }

    fn difference(&self, name: &str, (here, there): (&str, &str), why: &str, remedy: Remedy) -> Difference {
        let own =
            || Remedy::by_hand("Causeway uses this user there, and could lock itself out: use mqadmin updateUser");
        Difference {
            setting: Setting { kind: Kind::User, of: self.name.to_owned(), name: name.to_owned() },
            at_primary: here.to_owned(),
            at_standby: there.to_owned(),
            why: why.to_owned(),
            remedy: if self.is_own { own() } else { remedy },
        }
    }
}

#[cfg(test)]
mod tests {
    use causeway_rocketmq::Password;

    use super::*;

    fn user(password: &str) -> BrokerUser {
        BrokerUser { password: Password::new(password.to_owned()), is_super: false, is_enabled: true }
    }

    /// Differences as `name here/there`, with a star if they can be aligned.
    fn found(primary: Option<&BrokerUser>, standby: &[Option<&BrokerUser>], is_own: bool) -> Vec<String> {
        let standby = ["a", "b"].into_iter().zip(standby.iter().copied()).collect();
        let text = |Difference { setting, at_primary, at_standby, remedy, .. }: Difference| {
            let mended = if matches!(remedy, Remedy::Align(_)) { "*" } else { "" };
            format!("{} {at_primary}/{at_standby}{mended}", setting.name)
        };
        UserPair { name: "shop", primary, standby, is_own, is_unlimited_there: false }
            .differences()
            .into_iter()
            .map(text)
            .collect()
    }

    #[test]
    fn users_follow_the_primary_and_their_passwords_are_not_reported() {
        let (here, rotated) = (user("new-s3cret"), user("old-s3cret"));
        assert_eq!(found(Some(&here), &[Some(&here), Some(&here)], false), [""; 0]);
        assert_eq!(found(Some(&here), &[None, None], false), ["exists true/false*"]);
        assert_eq!(
            found(Some(&here), &[Some(&rotated), None], false),
            ["exists true/not at b*", "password secret/differs*"]
        );
        assert_eq!(found(None, &[Some(&here)], false), ["exists false/true"], "reported, and left");
        let standby = vec![("a", Some(&rotated))];
        let pair = UserPair { name: "shop", primary: Some(&here), standby, is_own: false, is_unlimited_there: false };
        let shown = format!("{:?}", pair.differences());
        assert!(!shown.contains("s3cret"), "{shown}");
    }

    #[test]
    fn a_disabled_user_is_disabled_at_both_and_enabled_by_people() {
        let (enabled, disabled) = (user("a"), BrokerUser { is_enabled: false, ..user("a") });
        assert_eq!(found(Some(&disabled), &[Some(&enabled)], false), ["status disable/enable*"]);
        assert_eq!(found(Some(&enabled), &[Some(&disabled)], false), ["status enable/disable"]);
    }

    #[test]
    fn nobody_is_created_where_users_may_do_everything() {
        let (here, standby) = (user("a"), vec![("a", None)]);
        let pair = UserPair { name: "shop", primary: Some(&here), standby, is_own: false, is_unlimited_there: true };
        let [missing] = pair.differences().try_into().unwrap();
        assert!(matches!(missing.remedy, Remedy::ByHand(why) if why.contains("authorizationEnabled")));
    }

    #[test]
    fn super_users_and_the_one_that_causeway_signs_with_are_left_to_people() {
        let (normal, boss) = (user("a"), BrokerUser { is_super: true, ..user("b") });
        assert_eq!(found(Some(&boss), &[None], false), ["exists true/false"]);
        assert_eq!(found(Some(&normal), &[Some(&boss)], false), ["password secret/differs", "type Normal/Super"]);
        assert_eq!(found(Some(&normal), &[Some(&user("b"))], true), ["password secret/differs"]);
        assert_eq!(found(None, &[Some(&normal)], true), [""; 0]);
    }
}
