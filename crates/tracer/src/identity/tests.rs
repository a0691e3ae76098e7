use rustix::io::Errno;

use super::*;

fn root() -> Credentials {
    let mut credentials = Credentials::new(&ContainerUser::default());
    credentials.exec();
    credentials
}

#[test]
fn setuid_gives_up_root_for_good() {
    let mut own = root();
    own.set_ids(IdKind::User, IdChange::One(70)).unwrap();
    assert!(!own.has(CAP_CHOWN));
    assert_eq!(own.set_ids(IdKind::User, IdChange::One(0)), Err(Errno::PERM));
    assert_eq!(own.set_capabilities(root().capabilities()), Err(Errno::PERM));
}

#[test]
fn seteuid_gives_up_root_for_a_while() {
    let seteuid = |effective| IdChange::Each { real: UNCHANGED, effective, saved: UNCHANGED };
    let mut own = root();
    own.set_ids(IdKind::User, seteuid(70)).unwrap();
    assert_eq!(own.owner(), [70, 0]);
    assert!(!own.has(CAP_CHOWN));
    own.set_ids(IdKind::User, seteuid(0)).unwrap();
    assert!(own.has(CAP_CHOWN));
}

#[test]
fn a_change_in_a_child_leaves_its_creator_alone() {
    let [creator, child] = [0, 1].map(ThreadId);
    let mut identities = Identities::default();
    identities.start(creator, Some(&ContainerUser::default()));
    identities.inherit(child, creator);
    identities.of_mut(child).unwrap().set_groups(vec![5]);
    assert!(identities.of(child).unwrap().is_in_group(5));
    assert!(!identities.of(creator).unwrap().is_in_group(5));
}
