use super::*;
use crate::compose::tests::project;

#[test]
fn an_attribute_has_one_row() {
    for rows in [SERVICES, NETWORKS, VOLUMES] {
        let mut seen = BTreeSet::new();
        for path in rows.iter().flat_map(paths) {
            assert!(seen.insert(path), "{path}");
        }
    }
}

#[test]
fn what_is_ignored_is_noted_once_for_all_replicas() {
    let config = "
services:
  a: {scale: 2, shm_size: 1g, labels: {a: b}, tty: true, runtime: runc, privileged: false, x-own: 1}
  b: {volumes: ['data:/d', {type: tmpfs, target: /t, tmpfs: {size: 1}}], deploy: {placement: {}}}
volumes: {data: {external: true}}";
    let unmodelled = UnmodelledAttributes::from_project(&project(config));
    assert!(unmodelled.refusals.is_empty(), "{unmodelled:?}");
    let expected = [
        "not modelled in virtual time: `shm_size` of the service `a`, `volumes.*.tmpfs.size` of the service `b`; \
         only a fault fills a file system",
        "not modelled in virtual time: `external` of the volume `data`; the run has a new, empty volume in its place",
        "ignored in virtual time, without effect on any service: `labels`",
    ];
    assert_eq!(unmodelled.notes, expected);
}

#[test]
fn an_unknown_attribute_or_value_is_refused_at_any_depth() {
    let config = "
services:
  a: {novel: 1, networks: {lan: {novel: 1}}, volumes: [{type: image}, {type: volume}]}
networks: {lan: {ipam: {novel: 1}}}";
    let refusals = UnmodelledAttributes::from_project(&project(config)).refusals;
    let named = Vec::from_iter(refusals.iter().filter_map(|refusal| refusal.split('`').nth(1)));
    assert_eq!(named, ["networks.*.novel", "novel", "volumes.*.type", "ipam.novel"]);
}
