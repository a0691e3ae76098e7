//! Sends curl commands through bash and real curl, and through the plans imported from them, and
//! compares the requests that one server gets.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};

use crate::bench::{Bench, CommandOutput};

/// Commands whose plans send the same, without a remark. `HOST` is the server.
const SAME: &[&str] = &[
    // Data.
    "curl HOST/a -d a=1 -d b=2 --data-raw @c=3",
    "curl HOST/a -d 'row[][id]=1&row[][n]=2&row[][id]=3' -d 'x=a b'",
    "curl HOST/a -d 'id=1&n=2&id=3&n=4'",
    "curl HOST/write --data-binary 'cpu,host=a value=1 17'",
    "curl HOST/a -d '' -X PATCH",
    r#"curl HOST/a -d '{"a": "b=c", "d": "{e}", "f": "{{g}}"}'"#,
    "curl HOST/a --data-urlencode 'q={a}&b@c' --data-urlencode =d/e --data-urlencode f",
    r#"curl HOST/a --json '{"a":' --json '1}'"#,
    "curl HOST/a --json @lines.txt -H 'accept: text/plain'",
    "curl HOST/a --data-binary @lines.txt -H 'Content-Type:'",
    "curl -G 'HOST/a?b=1#c' -d d=2 --data-urlencode 'e=f g'",
    "curl -I -G HOST/a -d b=1",
    "curl -X GET HOST/a -d b=1",
    "curl HOST/a --url-query 'b=c d' --url-query +e=%20",
    "curl -G HOST/a --data-urlencode 'q=~'",
    "curl HOST/a --data-binary @/dev/stdin <<< '{random.x}'",
    r#"curl HOST/a --json '["{random 1..9}", "{{random 1..9}}"]' -H 'X-A: {random -5..5}'"#,
    "curl HOST/a -d 'a=%7Brandom%201..9%7D' -H 'X-A: {fn.date(%H:%M)}'",
    "curl HOST/a -F 'a={random 1..9}'",
    // Uploads.
    "curl -T lines.txt HOST/files/",
    "curl -T lines.txt HOST/files/b -X POST",
    "curl HOST/a -F a=1 -F 'b=@lines.txt' -F 'c=@data.json' -F 'd=@data.json;filename=e.png'",
    "curl HOST/a -F 'a= b ;c' -F 'd=\"e;\\\"f\";type=text/plain;charset=utf-8' --form-string 'g=@h;i'",
    "curl HOST/a -F id=1 -F n=2 -F id=3",
    "curl HOST/a -F a=1 -F a=@lines.txt",
    // Headers.
    "curl HOST/a -H 'X-Empty;' -H 'X-None:' -H Accept: -H 'X-Two: 1' -H 'X-Two: 2'",
    "curl HOST/a -A one -A two -e /from -r 0-9 -H 'Host: shop.test'",
    "curl HOST/a -A one -H 'User-Agent: two' --compressed",
    "curl HOST/a -H 'Sec-Fetch-Mode: cors' -H 'If-None-Match: \"1\"' -H 'Referer: /b'",
    "curl HOST/a -b a=1 -b 'b=2; c=3'",
    "curl HOST/a -u ann:p@ss:w",
    "curl http://a%3Ab:p%40ss%3Aw@HOST/a -u ann:p@ss:w",
    "curl http://ann:p%40ss%3Aw@HOST/a",
    "curl HOST/a -u ann:other -H \"Authorization: Bearer $TOKEN\"",
    // URLs.
    "curl 'HOST/{a,b}/[08-10:2]?c=[x-y]'",
    r"curl 'HOST/a?b\[c\]=1&d[]=2'",
    "curl -g 'HOST/a?b={c,d}&e=[1-2]'",
    "curl HOST/a/./b/../c/..?d=/../e",
    "curl --path-as-is HOST/a/../b",
    "curl -k 'http://HOST?a=1'",
    // Several requests.
    "curl HOST/moved",
    "curl -L HOST/moved -d a=1",
    "curl -L -X POST HOST/moved",
    "curl --location --request PUT HOST/moved -d a=1",
    "curl HOST/a -d a=1 -H 'X-A: 1' --next HOST/b -: -I HOST/c",
    "curl HOST/login; curl -d a HOST/missing&&curl HOST/a",
    "curl -c jar HOST/login\ncurl -b jar HOST/a",
    // The shell.
    "curl -sS \\\r\n  HOST/a \\\r\n  -XDELETE >out.txt 2>&1 # a comment",
    r#"curl HOST/a#b -H X-A:\ b"\"\$\a"'\' -d $'a\n\x41\303\251\u00e9\'\d'"#,
    "curl HOST/a -d @- <<EOF\n{\"a\": \"$TOKEN\",\n \"b\": \"\\\"\\$\"}\nEOF\ncurl HOST/b",
    "curl --data-binary @- HOST/a <<-'END' | cat\n\t$a\n\tb\n\tEND",
    "curl HOST/a --data-binary @- <<< 'a b'",
    "curl HOST/a --data-binary @- < lines.txt",
    "echo 'a&b' | curl HOST/a --data-urlencode c@-",
    "cat lines.txt |\n  curl HOST/a --data-binary @-",
    "cat <<EOF | curl HOST/a -F 'a=<-'\nb\nEOF",
    "BASE=http://HOST/v1\nexport ID='a b'\ncurl $BASE/a -d \"id=${ID}\"",
    "curl HOST//a//b",
    "A=1\ncurl HOST/${A:-2}/${UNSET:-b} -u \"${NAME:-ann}:${PASSWORD:-x}\"",
];

/// Commands whose plans differ, and what the import says about it.
const LISTED: &[(&str, &str)] = &[
    ("curl HOST/a -d @lines.txt", "line ends"),
    ("curl -L -X POST -T data.json HOST/moved", "keeps the method"),
    ("curl --http2 http://HOST/a", "upgrade"),
    ("curl HOST/a -r 0-2 -d abc", "`Content-Range`"),
    ("curl HOST/a -d @<(echo a)", "output of another command"),
    ("curl HOST/a -d{a,b}", "several words"),
    ("curl HOST/a{id}", "drops or refuses the braces"),
    ("curl HOST/a?b=1&c=2", "unquoted `&`"),
    ("curl HOST/a -d \"$(echo a b)\"", "output of another command"),
    ("curl HOST/a -d \"a=${TOKEN%n}\"", "parameter of the shell"),
    ("curl HOST/a -F 'a=<lines.txt'", "`--form`"),
    ("curl HOST/a -F a=1 -F b=@lines.txt -F a=2", "sent together"),
    ("curl -c jar HOST/login; curl HOST/a", "cookies of earlier commands"),
];

const VARIABLES: [(&str, &str); 3] = [("TOKEN", "t0k3n"), ("PASSWORD", "p@ss:w"), ("COOKIE", "a=1; b=2; c=3")];

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_plan_sends_what_curl_sends() {
    testkit::require!(&["bash", "curl"]);
    let (host, requests) = serve();
    let difference = |command: &&str| {
        let Comparison { curl, plan, remarks } = compare(&command.replace("HOST", &host), &requests);
        (curl != plan || !remarks.is_empty()).then(|| format!("{command}\n{remarks}curl:\n{curl}plan:\n{plan}\n"))
    };
    let differences = String::from_iter(SAME.iter().filter_map(difference));
    assert!(differences.is_empty(), "{differences}");
}

#[test]
#[ignore = "needs curl: cargo xtask test"]
fn what_a_plan_sends_differently_is_listed() {
    testkit::require!(&["bash", "curl"]);
    let (host, requests) = serve();
    for (command, remark) in LISTED {
        let Comparison { curl, plan, remarks } = compare(&command.replace("HOST", &host), &requests);
        assert!(curl != plan && remarks.contains(remark), "{command}\n{remarks}curl:\n{curl}plan:\n{plan}");
    }
}

struct Comparison {
    curl: String,
    plan: String,
    /// What the import lists as not translated or approximate.
    remarks: String,
}

fn compare(command: &str, requests: &Receiver<String>) -> Comparison {
    let bench = Bench::new();
    bench.write("lines.txt", "a=1\r\nb=2\n");
    bench.write("data.json", "{}");
    let mut bash = Command::new("bash");
    bash.args(["-c", &(command.replace('\r', "") + "\nwait")]).current_dir(bench.path("")).stdin(Stdio::null());
    bash.env_clear().envs(VARIABLES).envs([("PATH", "/usr/bin:/bin"), ("LANG", "C.UTF-8")]);
    let output = bash.env("CURL_HOME", bench.path("")).output().unwrap();
    let curl = String::from_iter(requests.try_iter());
    assert!(!curl.is_empty(), "{command}: {output:?}");
    bench.write("plan.curl", command);
    let said = bench.assize(&["import", "plan.curl"]).expect(0).err;
    let remarks =
        said.split_inclusive('\n').filter(|line| line.starts_with("not translated") || line.starts_with("appr"));
    let tried = CommandOutput::of(bench.command(&["try", "plan.toml"]).envs(VARIABLES).output().unwrap());
    let plan = String::from_iter(requests.try_iter());
    Comparison { curl, plan: if plan.is_empty() { tried.err } else { plan }, remarks: remarks.collect() }
}

/// A server on loopback that reports each request.
fn serve() -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (sender, requests) = channel();
    let host = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(stream);
            let sender = sender.clone();
            std::thread::spawn(move || while answer(&mut reader, &sender).is_some() {});
        }
    });
    (host, requests)
}

fn answer(reader: &mut BufReader<TcpStream>, requests: &Sender<String>) -> Option<()> {
    let head: Vec<String> = reader.lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let (request, headers) = head.split_first()?;
    let header = |name: &str| headers.iter().find_map(|line| line.strip_prefix(name));
    if header("Expect: ").is_some() {
        write!(reader.get_mut(), "HTTP/1.1 100 Continue\r\n\r\n").ok()?;
    }
    let mut body = vec![0; header("Content-Length: ").map_or(0, |length| length.parse().unwrap())];
    reader.read_exact(&mut body).ok()?;
    let mut lines = Vec::from_iter(headers.iter().filter_map(|line| comparable(line)));
    lines.sort_by_key(|line| line.split(':').next().map(String::from));
    let text = format!("{request}\n{}{}\n", lines.concat(), body.escape_ascii());
    let boundary = header("Content-Type: multipart/form-data; boundary=");
    requests.send(boundary.map_or(text.clone(), |boundary| text.replace(boundary, "BOUNDARY"))).ok()?;
    let status = match request.split(' ').nth(1)? {
        "/moved" => "302 Found\r\nLocation: /there",
        "/login" => "200 OK\r\nSet-Cookie: sid=1",
        "/missing" => "404 Not Found",
        _ => "200 OK",
    };
    write!(reader.get_mut(), "HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n").ok()
}

/// A header line without what may differ: the client's name, framing, and spaces between cookies.
fn comparable(line: &str) -> Option<String> {
    let (name, value) = line.split_once(':').map(|(name, value)| (name.to_lowercase(), value.trim()))?;
    match &*name {
        "content-length" | "expect" => None,
        "user-agent" if value.starts_with("curl/") || value.starts_with("assize/") => None,
        "cookie" => Some(format!("{name}: {}\n", value.replace(' ', ""))),
        _ => Some(format!("{name}: {value}\n")),
    }
}
