//! Parses Jepsen's histories in EDN or JSON. Each event is a map: `{:index 4, :time 1200, :type
//! :invoke, :process 3, :f :write, :value 5}`.
//!
//! The file holds one map per line, or one vector, list or array of maps. Comments, discards and
//! tagged records are accepted, and keys and values may be keywords, symbols or strings. Events of
//! `:nemesis` are skipped; any other name is a process. `:process` and `:f` may be missing.
//! Porcupine's key-value logs have the same form, with a `:key` in each map.
//!
//! Events are ordered as in the file, or by `:index` if every event has one.

use crate::event::{ArenaPos, EventError, EventKind, Events, NO_PROCESS, Row, Sink, Symbol};
use crate::import::SkippedErrors;
use crate::import::keys::KeyCache;
use crate::import::notation::{Ignore, Notation, Scalar, Scanner};
use crate::import::window::{ReadError, Window, WindowView};
use crate::operation::Phase;

/// Reads all events. Stops at the first error, unless the import is lenient.
pub(super) fn read(
    mut window: Window<'_>,
    notation: Notation,
    problems: &mut SkippedErrors,
) -> Result<Events, ReadError> {
    let mut reader = JepsenReader::new();
    loop {
        let view = window.view(|error| problems.tolerate(error))?;
        let last = view.last;
        let used =
            ChunkParser { scanner: Scanner::new(view.text, notation), view, reader: &mut reader }.read(problems)?;
        if last {
            reader.events.sort_by_indices(&reader.indices);
            return Ok(reader.events);
        }
        window.advance(used)?;
    }
}

/// The parser's state between chunks of the file.
struct JepsenReader {
    events: Events,
    /// The `:index` of each row, as long as every row had one.
    indices: Vec<u64>,
    /// The closing bracket of the collection around the events, if there is one.
    closing_bracket: Option<u8>,
    transaction: Symbol,
    keys: KeyCache,
    /// The names of [`EXTRA_FIELDS`].
    extra_names: [Symbol; EXTRA_FIELDS.len()],
}

/// Parses one chunk of the text into a [`JepsenReader`].
struct ChunkParser<'a, 'r> {
    scanner: Scanner<'a>,
    view: WindowView<'a>,
    reader: &'r mut JepsenReader,
}

/// The fields of a map that make an event.
#[derive(Clone, Copy, Default)]
struct Fields {
    kind: Option<EventKind>,
    /// The offset of `:type`, if it is present.
    kind_at: Option<usize>,
    function: Option<Symbol>,
    process: Process,
    time: Option<u64>,
    index: Option<u64>,
    value: ArenaPos,
    value_at: usize,
    key: ArenaPos,
    error: ArenaPos,
    extra: [Option<Extra>; EXTRA_FIELDS.len()],
}

#[derive(Clone, Copy, Default)]
enum Process {
    #[default]
    Unnamed,
    Number(i64),
    Named(u32),
    /// [`NEMESIS`], which is not a client.
    Nemesis,
}

/// The value of one of [`EXTRA_FIELDS`].
#[derive(Clone, Copy)]
enum Extra {
    Nil,
    Integer(i64),
    Word(Symbol),
    Stored(ArenaPos),
}

/// The process that injects faults in Jepsen's tests. It is not a client.
pub(super) const NEMESIS: &str = "nemesis";

/// The fields that [`crate::edn::export`] adds to an invocation, and two of Jepsen's Kafka tests.
const EXTRA_FIELDS: [&str; 6] = ["due", "node", "phase", "size", "seek-to-beginning?", "rebalance-log"];

/// The index of `phase` in [`EXTRA_FIELDS`]. Jepsen's `:final? true` means `:phase :final`.
const PHASE: usize = 2;

/// The known fields, ending with [`EXTRA_FIELDS`].
const FIELDS: [&str; 16] = [
    "index",
    "time",
    "type",
    "process",
    "f",
    "value",
    "key",
    "error",
    "real-time",
    "final?",
    "due",
    "node",
    "phase",
    "size",
    "seek-to-beginning?",
    "rebalance-log",
];
const FIRST_EXTRA_FIELD: usize = FIELDS.len() - EXTRA_FIELDS.len();

impl ChunkParser<'_, '_> {
    /// Parses the complete events, and returns the number of bytes consumed.
    fn read(mut self, problems: &mut SkippedErrors) -> Result<usize, EventError> {
        loop {
            let begin = self.scanner.at;
            let mark = self.mark()?;
            self.scanner.hit_end = false;
            match self.next() {
                Ok(true) => {}
                Ok(false) => return Ok(begin),
                Err(_) if self.may_be_truncated() => {
                    self.reader.events.arena.truncate(mark);
                    return Ok(begin);
                }
                Err(error) => {
                    problems.tolerate(EventError { at: self.view.base + error.at, ..error })?;
                    self.reader.events.arena.truncate(mark);
                    self.scanner.recover(begin);
                }
            }
        }
    }

    /// Whether the scanner's error may be due to the chunk's end, so that more text is needed.
    fn may_be_truncated(&self) -> bool {
        !self.view.last && (self.scanner.hit_end || !self.view.text[self.scanner.at..].contains('\n'))
    }

    /// Reads one event, or a bracket around events; `false` at the end.
    fn next(&mut self) -> Result<bool, EventError> {
        match (self.scanner.peek()?, self.reader.closing_bracket) {
            (None, Some(close)) if self.view.last => {
                self.reader.closing_bracket = None;
                let message = format!("expected `{}` at the end of the history", close as char);
                return Err(EventError::new(self.scanner.at, message));
            }
            (None, _) => return Ok(false),
            (Some(b'{'), _) => self.event()?,
            (Some(b'['), None) => self.enter(b']'),
            (Some(b'('), None) => self.enter(b')'),
            (Some(byte), Some(close)) if byte == close => {
                self.scanner.at += 1;
                self.reader.closing_bracket = None;
            }
            _ => return Err(EventError::new(self.scanner.at, "expected an event: a map like `{:type :invoke, ...}`")),
        }
        Ok(true)
    }

    fn enter(&mut self, close: u8) {
        self.scanner.at += 1;
        self.reader.closing_bracket = Some(close);
    }

    fn event(&mut self) -> Result<(), EventError> {
        let begin = self.scanner.at;
        let mark = self.mark()?;
        let mut fields = Fields { value_at: begin, ..Fields::default() };
        self.read_fields(&mut fields, begin)?;
        match self.row(begin, &fields)? {
            Some(row) => {
                self.reader.events.rows.push(row);
                self.reader.indices.extend(fields.index);
            }
            None => self.reader.events.arena.truncate(mark),
        }
        Ok(())
    }

    fn mark(&self) -> Result<ArenaPos, EventError> {
        let full = || EventError::new(self.scanner.at, "the history has more than 2^32 values");
        let has_room = self.reader.events.rows.len() < u32::MAX as usize;
        self.reader.events.arena.mark().filter(|_| has_room).ok_or_else(full)
    }

    #[inline(always)]
    fn read_fields(&mut self, fields: &mut Fields, begin: usize) -> Result<(), EventError> {
        self.scanner.at += 1;
        let mut field = self.reader.keys.begin();
        while let Some(next) = self.reader.keys.next(&mut self.scanner, field, begin)? {
            field = next;
            let at = self.scanner.at;
            // `field` is an index into `FIELDS`.
            match field {
                0 => fields.index = self.natural()?,
                1 => fields.time = self.natural()?,
                2 => (fields.kind, fields.kind_at) = (self.kind()?, Some(at)),
                3 => fields.process = self.process()?,
                4 => fields.function = self.name()?,
                5 => (fields.value, fields.value_at) = (self.store_value()?, at),
                6 => fields.key = self.store_value()?,
                7 => fields.error = self.store_value()?,
                8 => {
                    let has_real_time = self.scanner.word()?.is_none_or(|word| word != "false");
                    self.reader.events.real_time &= has_real_time;
                }
                9 => {
                    if self.scanner.word()?.is_some_and(|word| word == "true") {
                        let final_phase = self.reader.events.arena.symbol(Phase::Final.name());
                        fields.extra[PHASE] = Some(Extra::Word(final_phase));
                    }
                }
                15 => fields.extra[field - FIRST_EXTRA_FIELD] = Some(Extra::Stored(self.store_value()?)),
                _ if field < FIELDS.len() => fields.extra[field - FIRST_EXTRA_FIELD] = self.extra()?,
                _ => self.scanner.value(&mut Ignore)?,
            }
        }
        Ok(())
    }

    fn store_value(&mut self) -> Result<ArenaPos, EventError> {
        let mark = self.mark()?;
        self.scanner.value(&mut self.reader.events.arena)?;
        Ok(mark)
    }

    #[inline(always)]
    fn natural(&mut self) -> Result<Option<u64>, EventError> {
        if let Some(number) = self.scanner.natural() {
            return Ok(u64::try_from(number).ok());
        }
        Ok(match self.scanner.scalar()? {
            Some(Scalar::Integer(number)) => u64::try_from(number).ok(),
            _ => None,
        })
    }

    #[inline(always)]
    fn process(&mut self) -> Result<Process, EventError> {
        let at = self.scanner.at;
        if let Some(process) = self.scanner.natural() {
            return Ok(Process::Number(process));
        }
        Ok(match self.scanner.scalar()? {
            Some(Scalar::Integer(process)) => Process::Number(process),
            Some(Scalar::Nil) => Process::Unnamed,
            Some(Scalar::Word(name)) if name.trim_start_matches(':') == NEMESIS => Process::Nemesis,
            Some(Scalar::Word(name)) => Process::Named(self.reader.events.processes.name(&name)),
            None => return Err(EventError::new(at, "expected a process: a number or a name")),
        })
    }

    #[inline(always)]
    fn kind(&mut self) -> Result<Option<EventKind>, EventError> {
        if let Some(name) = self.scanner.short_here() {
            return Ok(EventKind::find_short(name));
        }
        Ok(self.scanner.word()?.and_then(|name| EventKind::find(&name)))
    }

    #[inline(always)]
    fn name(&mut self) -> Result<Option<Symbol>, EventError> {
        let arena = &mut self.reader.events.arena;
        if let Some(name) = self.scanner.short_here() {
            return Ok(Some(arena.short_symbol(name)));
        }
        Ok(self.scanner.word()?.map(|name| arena.symbol(&name)))
    }

    fn extra(&mut self) -> Result<Option<Extra>, EventError> {
        let arena = &mut self.reader.events.arena;
        Ok(self.scanner.scalar()?.map(|scalar| match scalar {
            Scalar::Nil => Extra::Nil,
            Scalar::Integer(number) => Extra::Integer(number),
            Scalar::Word(word) => Extra::Word(arena.symbol(&word)),
        }))
    }

    /// Builds the row; `None` for an event of the nemesis.
    fn row(&mut self, begin: usize, fields: &Fields) -> Result<Option<Row>, EventError> {
        let process = match fields.process {
            Process::Unnamed => NO_PROCESS,
            Process::Nemesis => return Ok(None),
            Process::Named(process) => process,
            Process::Number(process) => self.reader.events.processes.number(process),
        };
        let Some(kind_at) = fields.kind_at else { return Err(EventError::new(begin, "expected `:type` in the event")) };
        let error = || EventError::new(kind_at, "expected `:invoke`, `:ok`, `:fail` or `:info`");
        let kind = fields.kind.ok_or_else(error)?;
        let function = fields.function.unwrap_or(self.reader.transaction);
        let mut row = Row::new(self.view.base + begin, kind, function, process);
        row.value_offset = u32::try_from(fields.value_at - begin).unwrap_or(0);
        row.time = fields.time.unwrap_or(row.time);
        row.value = fields.value;
        row.key = fields.key;
        row.error = fields.error;
        if fields.extra.iter().any(Option::is_some) {
            row.extra = self.mark()?;
            self.push_extra(&fields.extra);
        }
        Ok(Some(row))
    }

    fn push_extra(&mut self, extra: &[Option<Extra>]) {
        let arena = &mut self.reader.events.arena;
        let open = arena.open();
        for (name, value) in self.reader.extra_names.iter().zip(extra) {
            let Some(value) = value else { continue };
            arena.push_name(*name);
            match value {
                Extra::Nil => arena.nil(),
                Extra::Integer(number) => arena.integer(*number),
                Extra::Word(word) => arena.push_name(*word),
                Extra::Stored(value) => arena.copy(*value),
            }
        }
        arena.close(open, true);
    }
}

impl JepsenReader {
    fn new() -> JepsenReader {
        let mut events = Events::default();
        let transaction = events.arena.symbol("txn");
        let extra_names = EXTRA_FIELDS.map(|name| events.arena.symbol(name));
        let keys = KeyCache::new(&FIELDS);
        JepsenReader { events, indices: Vec::new(), closing_bracket: None, transaction, keys, extra_names }
    }
}
