//! The race of `account.c`.

use std::sync::Mutex;

fn withdraw(balance: &Mutex<i32>, is_fixed: bool) {
    let had_enough = *balance.lock().unwrap() >= 100;
    let mut balance = balance.lock().unwrap();
    let has_enough = if is_fixed { *balance >= 100 } else { had_enough };
    if has_enough {
        *balance -= 100;
    }
}

#[test]
fn is_never_overdrawn() {
    let balance = Mutex::new(100);
    let is_fixed = std::env::var_os("FIXED").is_some();
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| withdraw(&balance, is_fixed));
        }
    });
    assert_eq!(*balance.lock().unwrap(), 0);
}
