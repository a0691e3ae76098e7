//! Builds SVG from shapes and text. Colours and fonts come from CSS classes.

use crate::draw::{Markup, ToMarkup, markup};

/// `(x, y)`, or `(width, height)`. In a picture, y grows downwards.
pub type Point = (f64, f64);

/// A list of shapes; later ones are drawn on top. Each method takes the shape's CSS classes first.
#[derive(Debug, Default)]
pub struct Svg(Vec<SvgElement>);

/// A shape that was just added to an [`Svg`].
#[derive(Debug)]
pub struct SvgElement {
    name: &'static str,
    attributes: Markup,
    content: Markup,
}

impl Svg {
    /// Adds a straight line.
    pub fn line(&mut self, class: &str, from: Point, to: Point) -> &mut SvgElement {
        self.add("line", class, markup!(r#"x1="{}" y1="{}" x2="{}" y2="{}""#, from.0, from.1, to.0, to.1))
    }

    /// Adds a rectangle, given its top left corner.
    pub fn rect(&mut self, class: &str, (x, y): Point, size: Point) -> &mut SvgElement {
        self.add("rect", class, markup!(r#"x="{}" y="{}" width="{}" height="{}""#, x, y, size.0, size.1))
    }

    /// Adds a circle.
    pub fn circle(&mut self, class: &str, (x, y): Point, radius: f64) -> &mut SvgElement {
        self.add("circle", class, markup!(r#"cx="{}" cy="{}" r="{}""#, x, y, radius))
    }

    /// Adds a path, given its commands (the attribute `d`).
    pub fn path(&mut self, class: &str, commands: Markup) -> &mut SvgElement {
        self.add("path", class, markup!(r#"d="{}""#, commands.to_string()))
    }

    /// Adds a straight arrow. Its class must set both `stroke` and `fill`.
    pub fn arrow(&mut self, class: &str, from: Point, tip: Point) -> &mut SvgElement {
        let length = (tip.0 - from.0).hypot(tip.1 - from.1).max(1.0);
        let dx = (tip.0 - from.0) / length;
        let dy = (tip.1 - from.1) / length;
        let at = |back: f64, side: f64| markup!("{} {}", tip.0 - dx * back - dy * side, tip.1 - dy * back + dx * side);
        // The stroke of the head reaches about two pixels beyond its point.
        let head = markup!("M{}L{}L{}Z", at(2.0, 0.0), at(9.0, 3.0), at(9.0, -3.0));
        self.path(class, markup!("M{} {}L{}{}", from.0, from.1, at(9.0, 0.0), head))
    }

    /// Adds a diagonal cross, given its centre.
    pub fn cross(&mut self, class: &str, (x, y): Point, size: f64) -> &mut SvgElement {
        self.path(class, markup!("M{} {}l{2} {2}m0-{2}l-{2} {2}", x - size / 2.0, y - size / 2.0, size))
    }

    /// Adds text, given a point on its baseline. The classes `middle` and `end` align it.
    pub fn text(&mut self, class: &str, (x, y): Point, text: &dyn ToMarkup) -> &mut SvgElement {
        let element = self.add("text", class, markup!(r#"x="{}" y="{}""#, x, y));
        element.content = markup!("{}", text);
        element
    }

    /// Adds the shapes of another picture, with their origin moved to a point.
    pub fn group(&mut self, class: &str, (x, y): Point, shapes: &Svg) -> &mut SvgElement {
        let element = self.add("g", class, markup!(r#"transform="translate({} {})""#, x, y));
        element.content = shapes.to_markup();
        element
    }

    /// An `<svg>` element for an HTML page, styled by that page. `label` is for screen readers.
    pub fn to_inline(&self, (width, height): Point, label: &str, attributes: Markup) -> Markup {
        let label = markup!(r#"role="img" aria-label="{}""#, label);
        markup!(r#"<svg viewBox="0 0 {} {}" {} {}>{}</svg>"#, width, height, label, attributes, self.to_markup())
    }

    /// A self-contained SVG file with a white background. `style` adds to the classes of
    /// `picture.css`.
    pub fn to_file(&self, size: Point, title: &str, style: &'static str) -> String {
        let style = Markup::unescaped([include_str!("picture.css"), style].concat());
        let head = markup!(r##"<style>{}</style><rect width="100%" height="100%" fill="#fff"/>"##, style);
        self.document(size, title, markup!(r#"width="{}" height="{}""#, size.0, size.1), head) + "\n"
    }

    /// A self-contained SVG document that has no background and takes the width of its container.
    /// `description` says how to read the picture, and may be empty.
    pub fn to_transparent(&self, size: Point, title: &str, description: &str, style: &'static str) -> String {
        let description = (!description.is_empty()).then(|| markup!("<desc>{}</desc>", description));
        let head = markup!("{}<style>{}</style>", description, Markup::unescaped(style));
        self.document(size, title, markup!(r#"style="max-width:100%""#), head)
    }

    fn document(&self, (width, height): Point, title: &str, attributes: Markup, head: Markup) -> String {
        let root = markup!(r#"xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {} {}" role="img""#, width, height);
        markup!("<svg {} {}><title>{}</title>{}\n{}</svg>", root, attributes, title, head, self.to_markup()).to_string()
    }

    fn add(&mut self, name: &'static str, class: &str, geometry: Markup) -> &mut SvgElement {
        let class = (!class.is_empty()).then(|| markup!(r#"class="{}" "#, class));
        self.0.push(SvgElement { name, attributes: markup!("{}{}", class, geometry), content: Markup::default() });
        self.0.last_mut().expect("an element was just pushed")
    }

    fn to_markup(&self) -> Markup {
        let element = |SvgElement { name, attributes, content }: &SvgElement| {
            if content.is_empty() {
                markup!("<{} {}/>\n", name, attributes)
            } else {
                markup!("<{0} {1}>{2}</{0}>\n", name, attributes, content)
            }
        };
        self.0.iter().map(element).collect()
    }
}

impl SvgElement {
    /// Sets an attribute whose value is computed, such as a colour.
    pub fn set(&mut self, name: &'static str, value: &dyn ToMarkup) -> &mut SvgElement {
        self.attributes += markup!(r#" {}="{}""#, name, value);
        self
    }

    /// Sets the text that browsers show under the pointer.
    pub fn tooltip(&mut self, text: &str) {
        self.content += markup!("<title>{}</title>", text);
    }
}

/// Cuts a label to at most `max` characters, the last of which is then `…`.
pub fn shorten(text: &str, max: usize) -> String {
    if text.chars().count() <= max { text.to_string() } else { text.chars().take(max - 1).chain(['…']).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_escaped_wherever_it_goes() {
        let mut svg = Svg::default();
        let hostile = "\"><script>";
        svg.text(hostile, (0.0, 0.0), &hostile).set("fill", &hostile).tooltip(hostile);
        let document = svg.to_transparent((1.0, 1.0), hostile, hostile, "");
        assert_eq!(document.matches("&quot;&gt;&lt;script&gt;").count(), 6, "{document}");
    }
}
