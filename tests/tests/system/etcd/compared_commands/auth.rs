//! The commands `user`, `role` and `auth`, and what users may do.
//!
//! Each command with `--user` costs a hash of the password, so there are few of them.

use super::output::Varies;
use super::session::Session;

pub(super) fn roles(session: &mut Session) {
    session.run(
        Varies::Nothing,
        "role add app
        role add app
        role add ''
        role get nobody
        role delete nobody
        role grant-permission nobody read a
        role grant-permission app readwrite app/ --prefix
        role grant-permission app read shared
        role grant-permission app write drop
        role grant-permission app read m p
        role grant-permission app write m p
        role grant-permission app read z --from-key
        role get app
        role get app -w json
        role revoke-permission app m
        role revoke-permission app m p
        role revoke-permission app z --from-key
        role add all -w json
        role grant-permission all read '' --prefix
        role get all
        role revoke-permission all '' --prefix
        role get all
        role list
        role list -w json",
    );
}

pub(super) fn users(session: &mut Session) {
    session.run(
        Varies::Nothing,
        "user add app:secret
        user add app --no-password
        user add other --no-password -w json
        user get nobody
        user delete nobody
        user grant-role nobody app
        user grant-role app nobody
        user grant-role app app
        user grant-role app app
        user grant-role app all
        user get app
        user get app -w json
        user get app --detail
        user revoke-role other app
        user revoke-role nobody app
        role delete all
        user get app
        user list
        user list -w json
        user delete other
        auth status -w json
        --user app:secret put open 1",
    );
}

pub(super) fn enabling(session: &mut Session) {
    session.run(
        Varies::Nothing,
        "auth enable
        user add root:top
        auth enable
        get open
        put open 2
        user list
        auth status
        --user root:wrong get open
        --user nobody:top get open
        --user root:top auth status
        --user root:top user delete root
        --user root:top user revoke-role root root
        --user root:top role delete root",
    );
}

pub(super) fn rights(session: &mut Session) {
    session.run(
        Varies::Nothing,
        "--user app:secret put app/a 1
        --user app:secret get app/ --prefix
        --user app:secret get app --prefix
        --user app:secret put shared 1
        --user app:secret put drop 1 --prev-kv
        --user app:secret user get app --detail
        --user app:secret user get root
        --user app:secret role add more",
    );
    session.run_with_input(
        "--user root:top user passwd app --interactive=false",
        "new\n",
    );
    session.run(
        Varies::Nothing,
        "--user app:secret get app/a
        --user app:new get app/a",
    );
}

pub(super) fn disabling(session: &mut Session) {
    session.run(
        Varies::Nothing,
        "auth disable
        --user root:top auth disable
        auth status
        get open
        user delete root
        role delete root
        user list",
    );
}
