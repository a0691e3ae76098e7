//! Released names and signatures, kept so that existing programs compile.

#[doc(hidden)]
impl crate::World {
    pub fn apply(&mut self, change: &fault::Change) {
        self.inject(&(*change).into());
    }
}
