//! Registers over HTTP, for the stores in Rust: `PROGRAM ADDRESS FOLDER`. An error of the store ends the program.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::Mutex;
use std::{env, process, thread};

pub type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

pub trait Store: Send + Sized {
    fn open(folder: &Path) -> Outcome<Self>;
    fn get(&self, key: &[u8]) -> Outcome<Option<Vec<u8>>>;
    fn put(&self, key: &[u8], value: &[u8]) -> Outcome<()>;
}

pub fn serve<S: Store>() -> Outcome<()> {
    let arguments: Vec<String> = env::args().collect();
    let [_, address, folder] = &arguments[..] else { return Err("expected ADDRESS FOLDER".into()) };
    let store = &Mutex::new(S::open(Path::new(folder))?);
    let listener = TcpListener::bind(address)?;
    thread::scope(|scope| {
        for stream in listener.incoming().flatten() {
            scope.spawn(move || serve_connection(&stream, store));
        }
    });
    Ok(())
}

fn serve_connection(mut stream: &TcpStream, store: &Mutex<impl Store>) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    loop {
        let request = line(&mut reader)?;
        let key = request.split(' ').nth(1).unwrap_or_default().as_bytes();
        let value = body(&mut reader)?;
        let outcome = {
            let store = store.lock().expect("the store has not panicked");
            if request.starts_with("PUT") { store.put(key, &value).map(|()| Some(Vec::new())) } else { store.get(key) }
        };
        let (status, body) = match outcome {
            Ok(Some(body)) => ("200 OK", body),
            Ok(None) => ("404 Not Found", Vec::new()),
            Err(error) => {
                eprintln!("Error: {error:?}");
                process::exit(1)
            }
        };
        let head = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n", body.len());
        stream.write_all(&[head.as_bytes(), &body].concat())?;
    }
}

fn body(reader: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut body = Vec::new();
    while let Some((name, value)) = line(reader)?.split_once(':') {
        if name.eq_ignore_ascii_case("content-length") {
            body.resize(value.trim().parse().map_err(io::Error::other)?, 0);
        }
    }
    reader.read_exact(&mut body)?;
    Ok(body)
}

fn line(reader: &mut impl BufRead) -> io::Result<String> {
    let mut line = String::new();
    reader.read_line(&mut line)?;
    if line.ends_with('\n') { Ok(line) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}
