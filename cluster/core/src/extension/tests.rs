//! Tests with three imagined builds, each of which adds fields to one spec.

#![allow(unreachable_pub)] // The macro declares public structs.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::*;
use crate::codec::{decode, encode};

extensions! {
    up to 9;

    First {}
    Second {
        701 => limit: Option<u32>,
    }
    Third {
        701 => limit: Option<u32>,
        801 => label: String,
        802 => inner: Vec<Inner>,
    }
    Inner {
        901 => port: u16,
    }
}

fn limited() -> Third {
    Third { limit: Some(5), ..Third::default() }
}

#[test]
fn a_new_field_changes_no_bytes_until_it_is_used() {
    assert_eq!(encode(&First {}).unwrap(), [0]);
    assert_eq!(encode(&Third::default()).unwrap(), [0]);
    assert_eq!(decode::<Third>(&[0]).unwrap(), Third::default());
    let bytes = encode(&limited()).unwrap();
    assert_eq!(bytes, [1, 251, 0xbd, 0x02, 1, 5]);
    assert_eq!(decode::<Second>(&bytes).unwrap(), Second { limit: Some(5) });
    let all = Third { label: "x".to_owned(), inner: vec![Inner { port: 80 }], ..limited() };
    assert_eq!(decode::<Third>(&encode(&all).unwrap()).unwrap(), all);
}

#[test]
fn an_unknown_tag_fails_decoding_and_is_named() {
    let bytes = encode(&Third { label: "x".to_owned(), ..limited() }).unwrap();
    let error = decode::<Second>(&bytes).unwrap_err().to_string();
    assert!(error.contains("field 801 of Second needs a newer Causeway"), "{error}");
}

#[test]
fn a_value_needs_the_version_of_its_latest_tag_at_any_depth() {
    #[derive(Serialize)]
    enum Outer {
        Boxed(Box<Outer>),
        Put { specs: BTreeMap<u16, Option<Arc<(u16, Third)>>> },
    }
    let nested = |third| {
        let specs = [(9_999, Some(Arc::new((9_999, third))))].into();
        since(&Outer::Boxed(Box::new(Outer::Put { specs })))
    };
    assert_eq!(nested(Third::default()), 0);
    assert_eq!(nested(limited()), 7);
    assert_eq!(nested(Third { inner: vec![Inner::default()], ..limited() }), 8);
    assert_eq!(nested(Third { inner: vec![Inner { port: 9_999 }], ..limited() }), 9);
}

#[test]
fn tags_are_unique_and_name_a_known_version() {
    assert!(Tag::are_valid(&[701, 702, 801], 8));
    for wrong in [&[701, 701][..], &[702, 701], &[601], &[1], &[701, 901]] {
        assert!(!Tag::are_valid(wrong, 8), "{wrong:?}");
    }
}
