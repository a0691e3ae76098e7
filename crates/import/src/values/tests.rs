//! The table of examples. Add a row whenever an application surprises you.

use super::Reference::{Certain, Doubtful, Unrelated};
use super::*;

#[test]
fn a_value_is_known_by_its_shape() {
    let photo = "/9j/4AAQ+kZJRg".repeat(1000);
    let with_lines = format!("{}\r\n", &photo[..76]).repeat(200);
    let digests = format!("{}\n", "0f".repeat(32)).repeat(200);
    let examples = [
        ("7", "variable"),
        ("v2", ""),
        ("48151", "code variable"),
        ("seller", ""),
        ("wishlist", "long"),
        ("CANCELLED", "long variable"),
        ("shippingAddress", "long"),
        ("httpOnly1f2e3d4c", "long token code variable"),
        ("1f2e3d4c", "long token code variable"),
        ("kgDOIudGfA", "long token code variable"),
        ("3f0c2a9e-1b7d-4c55-8e21-6a9d0b4f7c13", "long token variable uuid"),
        ("ann1@example.test", "long variable"),
        ("2027-01-04", "long variable"),
        ("2027-01-04T10:00:00Z", "long token variable"),
        ("https://shop.test/orders/1f2e3d4c", "variable"),
        ("Order 1f2e3d4c", "variable"),
        (&photo, "long token variable file"),
        (&format!("data:image/jpeg;base64,{photo}"), "long token variable file"),
        (&with_lines, "long token variable file"),
        (&"\u{fffd}PNG 1\0".repeat(1000), "long token variable file"),
        (&digests, "variable"),
    ];
    for (value, expected) in examples {
        let shapes = [
            ("long", may_be_token(value)),
            ("token", is_token(value)),
            ("code", is_code(value)),
            ("variable", is_variable(value)),
            ("uuid", is_uuid(value)),
            ("file", is_file_content(value)),
        ];
        let found = Vec::from_iter(shapes.iter().filter(|(_, has_it)| *has_it).map(|(name, _)| *name));
        assert_eq!(found.join(" "), expected, "{value:.50}");
    }
}

#[test]
fn a_field_is_known_by_its_name() {
    let examples = [
        ("id", "id", ""),
        ("orderLineIds", "id", "line"),
        ("order_uuid", "id", "order"),
        ("SKUId", "id", "sku"),
        ("paid", "", "paid"),
        ("user[login]", "account", "login"),
        ("display_name", "account", "name"),
        ("first_name", "", "name"),
        ("roleName", "", "name"),
        ("password2", "password", "password2"),
        ("passport", "", "passport"),
    ];
    for (name, expected, expected_noun) in examples {
        let field = ValueContext::default().field(name);
        let kinds = [("id", field.is_id), ("account", names_account(name)), ("password", field.is_password())];
        let kind = kinds.iter().find(|(_, is_it)| *is_it).map_or("", |(kind, _)| kind);
        assert_eq!((kind, &*field.noun), (expected, expected_noun), "{name}");
    }
}

/// What the last text in a target that is equal to the value stands for.
fn reference(typed: &TypedValue, target: &str) -> Reference {
    let mut open = url_parts(target);
    while let Some(part) = open.pop() {
        if part.text == typed.text {
            return typed.reference_at(&part.context);
        }
        open.extend(parts(&part.context, &part.text));
    }
    Unrelated
}

#[test]
fn a_typed_value_is_meant_only_where_its_kind_of_value_stands() {
    let account = |name: &str| TypedValue::new(name, "username", "/signup", true).for_account();
    let seller = account("seller");
    let known_word = TypedValue::new("seller", "username", "/signup", false).for_account();
    let slug = TypedValue::new("wishes", "slug", "/api/lists", true);
    let number = TypedValue::new("100", "price", "/products", true);
    let examples = [
        (&seller, "/login?username=seller", Certain),
        (&seller, "/login?identifier=seller", Certain),
        (&seller, "/users/seller", Certain),
        (&seller, "/profiles/seller/follow", Certain),
        (&seller, "/users/seller.json", Certain),
        (&seller, "/messages?to=seller", Certain),
        (&seller, "/login?next=/u/seller", Certain),
        (&seller, "/?authorization=Basic+c2VsbGVyOnB3MQ%3D%3D", Certain),
        (&seller, "/seller/offers", Doubtful),
        (&seller, "/api/seller/offers", Doubtful),
        (&known_word, "/seller/offers", Unrelated),
        (&seller, "/signup?role=seller", Unrelated),
        (&seller, "/signup?account_type=seller", Unrelated),
        (&seller, "/signup?password=seller", Unrelated),
        (&seller, "/offers?title=Best+seller+mug", Unrelated),
        (&seller, "/offers?title=seller", Unrelated),
        (&seller, "/seller-tools", Unrelated),
        (&account("customer"), "/signup?role=customer", Unrelated),
        (&account("customer"), "/repos?namespace=customer", Doubtful),
        (&account("ann@example.test"), "/share?note=ask+ann@example.test", Certain),
        (&account("ann_20270104"), "/ann_20270104/repos", Certain),
        (&slug, "/api/lists/wishes/items", Certain),
        (&slug, "/items?list=wishes", Certain),
        (&slug, "/items?list_slug=wishes", Certain),
        (&slug, "/wishes", Doubtful),
        (&slug, "/items?note=best+wishes", Unrelated),
        (&number, "/cart?quantity=100", Unrelated),
    ];
    for (typed, target, expected) in examples {
        assert_eq!(reference(typed, target), expected, "{typed:?} in {target}");
    }
}

#[test]
fn a_value_is_invented_by_the_first_request_that_has_a_new_word_of_it() {
    let mut origins = WordOrigins::for_values(["Red Mug", "Red", "ann"].into_iter());
    origins.add_sent(0, "ann");
    origins.add_received("<p>Red, ann</p>");
    origins.add_sent(1, "Red Mug");
    assert_eq!(["ann", "Red", "Red Mug"].map(|value| origins.inventor_of(value)), [Some(0), None, Some(1)]);
}

#[test]
fn no_value_is_looked_for_inside_a_file() {
    let photo = "/9j/4AAQ+kZJRg".repeat(1000);
    assert!(parts(&ValueContext::default(), &photo).is_empty());
    for spelling in [photo.replace('/', "\\/"), photo.replace('/', "%2F").replace('+', "%2B"), photo] {
        assert_eq!(Vec::from_iter(words(&format!("photo={spelling}==&title=Mug"))), ["photo", "title", "Mug"]);
    }
}
