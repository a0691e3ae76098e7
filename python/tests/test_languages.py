"""Runs the code of the guide for other languages on the example `checkout`. It needs curl, go, java and node."""

import re
from pathlib import Path

import pytest
from helpers import ROOT, command, read
from test_plugin import example, images  # noqa: F401

GO = """
package shop

import ("encoding/json"; "io"; "net/http"; "os"; "strings"; "testing")

var url = os.Getenv("APP") + "/customers/go/charges"

func placeOrder(t *testing.T) { http.Post(url, "text/plain", strings.NewReader("1")) }

func countCharges(t *testing.T) int {
    response, _ := http.Get(url)
    var charges []int
    if err := json.NewDecoder(response.Body).Decode(&charges); err != nil { t.Fatal(err) }
    return len(charges)
}

GUIDE
"""

JAVA = """
import java.net.URI;
import java.net.http.*;

class ShopTest {
    public static void main(String[] arguments) throws Exception { new ShopTest().chargesOnce(); }

    String send(HttpRequest.Builder request) throws Exception {
        request.uri(URI.create(System.getenv("APP") + "/customers/java/charges"));
        var response = HttpClient.newHttpClient().send(request.build(), HttpResponse.BodyHandlers.ofString());
        assert response.statusCode() < 300 : response.body();
        return response.body();
    }

    void placeOrder() throws Exception {
        send(HttpRequest.newBuilder().POST(HttpRequest.BodyPublishers.ofString("1")));
    }

    int countCharges() throws Exception { return send(HttpRequest.newBuilder()).replaceAll("[^1]", "").length(); }

    GUIDE
}
"""

JAVASCRIPT = """
import assert from "node:assert";
import test from "node:test";

const url = `${process.env.APP}/customers/js/charges`;
const placeOrder = () => fetch(url, { method: "POST", body: "1" });
const countCharges = async () => (await (await fetch(url)).json()).length;

GUIDE
"""

PROGRAMS = {
    "go": (GO, "GOPROXY=off go test -v -count=1", "shop_test.go"),
    "java": (JAVA, "java -ea -XX:TieredStopAtLevel=1", "ShopTest.java"),
    "js": (JAVASCRIPT, "node --test", "shop.test.mjs"),
}


@pytest.mark.parametrize(
    ("mistake", "call", "error"),
    [("none", "INSERT", None), ("charges-twice", "INSERT", "2 charges"), ("none", "VACUUM", "met nothing")],
)
def test_the_lines_of_the_guide(mistake, call, error):
    guide = read(ROOT / "docs/guides/faults-in-tests.md").replace("^INSERT", f"^{call}")
    blocks = dict(re.findall(r"```(\w+)\n(.*?)```", guide, re.DOTALL))
    # The health check creates the table.
    lines = ["export APP=http://{addr}", "curl -fsS $APP/health"]
    for language, (program, runner, file) in PROGRAMS.items():
        Path(file).write_text(program.replace("GUIDE", blocks[language]))
        lines.append(f"{runner} {file} >{language}.out 2>&1 && touch {language}.passed")
    settings = ["testbed=compose", f"system.env.MISTAKE={mistake}", f"tests.pytest.command={'; '.join(lines)}"]
    done = command("run", "tests.toml", *(f"--set={setting}" for setting in settings), text=True)
    for language in PROGRAMS:
        output = read(f"{language}.out")
        assert Path(f"{language}.passed").exists() == (error is None), output + done.stderr
        assert error is None or error in output, output
    assert done.returncode == (1 if error else 0), done
