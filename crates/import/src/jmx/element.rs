//! The elements of a `.jmx` file. Each is followed by a `hashTree` with its children, and has its
//! settings as `stringProp`, `elementProp` and `collectionProp`.

use roxmltree::{Document, Node};

use crate::notes::{ImportError, LineIndex};

pub(super) const MAX_XML_BYTES: usize = 64 << 20;

/// The parser recurses. JMeter's own files nest about 15 deep.
pub(super) const MAX_XML_DEPTH: usize = 100;

/// JMeter writes the bytes of a recorded binary body as `&#x1f;`, which XML does not allow. They become U+FFFD.
pub(super) fn without_control_characters(text: &str) -> String {
    let is_forbidden = |code: u32| (code < 0x20 && !matches!(code, 9 | 10 | 13)) || matches!(code, 0xfffe | 0xffff);
    let mut pieces = text.split("&#x");
    let start = pieces.next().unwrap_or_default().to_string();
    pieces.fold(start, |out, piece| match piece.split_once(';') {
        Some((code, rest)) if u32::from_str_radix(code, 16).is_ok_and(is_forbidden) => out + "\u{fffd}" + rest,
        _ => out + "&#x" + piece,
    })
}

/// Parses XML without a DTD, so no entity is expanded or fetched.
pub(super) fn parse<'a>(text: &'a str, lines: &LineIndex) -> Result<Document<'a>, ImportError> {
    if text.len() > MAX_XML_BYTES {
        return Err(ImportError::too_large(MAX_XML_BYTES));
    }
    if let Some(at) = too_deep(text) {
        let message = format!("the XML nests more than {MAX_XML_DEPTH} elements deep");
        return Err(ImportError::new(lines.line(at), message, "is it a file that JMeter has saved?"));
    }
    Document::parse(text).map_err(|error| match error {
        roxmltree::Error::DtdDetected => {
            let line = lines.line(text.find("<!DOCTYPE").unwrap_or(0));
            ImportError::new(line, "the XML has a `<!DOCTYPE>`, which is not read", "remove it; JMeter writes none")
        }
        roxmltree::Error::UnclosedRootNode | roxmltree::Error::UnexpectedEndOfStream => ImportError::new(
            lines.line(text.len()),
            "the XML ends inside an element",
            "the file is cut off: save it again",
        ),
        _ => {
            let help = "mend it there, or save the file again with JMeter";
            ImportError::new(error.pos().row as usize, format!("the file is not well-formed XML: {error}"), help)
        }
    })
}

/// The offsets of the elements of JMeter's tree.
pub(super) fn offsets(document: &Document<'_>) -> Vec<usize> {
    let is_tree = |node: Node<'_, '_>| node.has_tag_name("hashTree");
    let elements =
        document.descendants().filter(|it| it.is_element() && !is_tree(*it) && it.parent().is_some_and(is_tree));
    elements.map(|it| it.range().start).collect()
}

/// The offset of the first element beyond the limit.
fn too_deep(text: &str) -> Option<usize> {
    let mut depth = 0usize;
    let mut at = 0;
    loop {
        at += text[at..].find('<')?;
        let rest = &text[at..];
        let others = [("<!--", "-->"), ("<![CDATA[", "]]>"), ("<?", "?>"), ("<!", ">"), ("</", ">")];
        if let Some((start, end)) = others.iter().find(|(start, _)| rest.starts_with(start)) {
            depth = depth.saturating_sub(usize::from(*start == "</"));
            at += start.len() + rest[start.len()..].find(end)?;
            continue;
        }
        let mut quote = None;
        let end = rest.bytes().position(|byte| {
            if matches!(byte, b'"' | b'\'') && quote.is_none_or(|open| open == byte) {
                quote = quote.xor(Some(byte));
            }
            byte == b'>' && quote.is_none()
        })?;
        depth += usize::from(!rest[..end].ends_with('/'));
        if depth > MAX_XML_DEPTH {
            return Some(at);
        }
        at += end;
    }
}

/// A test element, or a structured property of one.
#[derive(Clone, Copy)]
pub(super) struct Element<'a> {
    node: Node<'a, 'a>,
    lines: &'a LineIndex,
}

impl<'a> Element<'a> {
    pub(super) fn root(document: &'a Document<'a>, lines: &'a LineIndex) -> Element<'a> {
        Element { node: document.root_element(), lines }
    }

    fn parts(self) -> impl Iterator<Item = Element<'a>> {
        self.node.children().filter(Node::is_element).map(move |node| Element { node, ..self })
    }

    /// The class, without its package.
    pub(super) fn kind(self) -> &'a str {
        let class = self.node.attribute("elementType").unwrap_or(self.node.tag_name().name());
        class.rsplit('.').next().unwrap_or_default()
    }

    pub(super) fn attribute(self, name: &str) -> &'a str {
        self.node.attribute(name).unwrap_or_default()
    }

    pub(super) fn name(self) -> &'a str {
        self.attribute("testname")
    }

    pub(super) fn line(self) -> usize {
        self.lines.line(self.node.range().start)
    }

    /// Its class and name, for notes.
    pub(super) fn label(self) -> String {
        match self.name().split(['?', ';']).next().unwrap_or_default() {
            "" => self.kind().into(),
            name => format!("{} `{name}`", self.kind()),
        }
    }

    pub(super) fn is_enabled(self) -> bool {
        self.attribute("enabled") != "false" && self.text("TestElement.enabled") != "false"
    }

    /// The elements below it in JMeter's tree, disabled ones too.
    pub(super) fn children(self) -> Vec<Element<'a>> {
        let tree = match self.kind() {
            "jmeterTestPlan" => self.parts().next(),
            _ => self.node.next_sibling_element().map(|node| Element { node, ..self }),
        };
        let tree = tree.filter(|tree| tree.kind() == "hashTree");
        tree.into_iter().flat_map(Element::parts).filter(|element| element.kind() != "hashTree").collect()
    }

    /// The enabled elements after it, below the same parent.
    pub(super) fn later_siblings(self) -> impl Iterator<Item = Element<'a>> {
        let nodes = self.node.next_siblings().skip(1).filter(Node::is_element);
        nodes.map(move |node| Element { node, ..self }).filter(|it| it.kind() != "hashTree" && it.is_enabled())
    }

    /// The element above it in JMeter's tree.
    pub(super) fn parent(self) -> Option<Element<'a>> {
        self.node.parent()?.prev_sibling_element().map(|node| Element { node, ..self })
    }

    pub(super) fn depth(self) -> usize {
        self.node.ancestors().count()
    }

    /// The enabled elements below it, at any depth, in the order of the file.
    pub(super) fn descendants(self) -> Vec<Element<'a>> {
        let enabled = self.children().into_iter().filter(|child| child.is_enabled());
        enabled.flat_map(|child| std::iter::once(child).chain(child.descendants())).collect()
    }

    pub(super) fn property(self, name: &str) -> Option<Element<'a>> {
        let has_name = |part: &Element<'a>| {
            part.attribute("name") == name || part.parts().any(|it| it.kind() == "name" && it.value() == name)
        };
        self.parts().find(has_name)
    }

    /// The text of a simple property. Those of decimal numbers have it in `<value>`.
    pub(super) fn value(self) -> &'a str {
        self.parts().find(|part| part.kind() == "value").unwrap_or(self).node.text().unwrap_or_default()
    }

    /// The text of a property; empty if there is none.
    pub(super) fn text(self, name: &str) -> &'a str {
        self.property(name).map_or("", Element::value)
    }

    pub(super) fn flag(self, name: &str) -> bool {
        self.text(name).trim().eq_ignore_ascii_case("true")
    }

    /// The items of the collection at this path of properties.
    pub(super) fn items(self, path: &[&str]) -> Vec<Element<'a>> {
        let collection = path.iter().try_fold(self, |element, name| element.property(name));
        collection.into_iter().flat_map(Element::parts).collect()
    }
}
