//! Writes HTML pages, SVG pictures and charts as strings. All text is escaped when it is inserted,
//! so a caller cannot forget to escape it.
//!
//! - [`markup!`]: like `format!`, but escapes its arguments and returns [`Markup`].
//! - [`html`]: the page shell, with its stylesheet, and the parts that pages share.
//! - [`Svg`]: shapes and text.
//! - [`Chart`], [`Axis`]: lines and bars on axes with ticks, in a page or in an SVG file.

mod axis;
mod chart;
pub mod html;
mod markup;
mod svg;

pub use self::markup::{Escaped, Markup, ToMarkup};
pub use crate::markup;
pub use axis::Axis;
pub use chart::Chart;
pub use svg::{Point, Svg, SvgElement, shorten};
