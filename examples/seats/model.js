// Operations and a model on the stdio protocol. With an address this is a client, and without one the model.
"use strict";

const http = require("http");
const readline = require("readline");

/** @typedef {{type?: string, f: string, key: number, value: {seat: number}, state: number[]}} Message */

const address = process.argv[2];

const operations = [
  { name: "reserve", arguments: { seat: { range: [1, 20] } }, weight: 3 },
  { name: "taken", reads: true },
];

/** @type {(seats: number[]) => number[]} */
const sorted = (seats) => [...seats].sort((a, b) => a - b);

// The state is the list of the seats that are taken.
/** @type {(message: Message) => object} */
function model({ type, f, value, state }) {
  if (type === "describe") return { operations, model: true };
  if (type === "init") return { state: [] };
  if (type !== "step") return {};
  if (f === "taken") return { next: [{ value: state, state }] };
  if (state.includes(value.seat)) return { next: [{ refused: true, state }] };
  return { next: [{ state: sorted([...state, value.seat]) }] };
}

/** @type {(message: Message) => Promise<object>} */
async function perform({ f, key, value }) {
  const url = `http://${address}/shows/${key}/tickets`;
  const [status, text] = await (f === "taken" ? send("GET", url, "") : send("POST", url, JSON.stringify(value)));
  if (status === 200) return { outcome: "ok", value: sorted(Object.values(JSON.parse(text))) };
  if (status === 201) return { outcome: "ok" };
  if (status === 409) return { outcome: "fail", error: "precondition-failed" };
  return { outcome: "info", error: `status ${status}` };
}

/** @type {(method: string, url: string, body: string) => Promise<[number | undefined, string]>} */
async function send(method, url, body) {
  const response = await new Promise((resolve, reject) => {
    http.request(url, { method }, resolve).on("error", reject).end(body);
  });
  let text = "";
  for await (const chunk of response) text += chunk;
  return [response.statusCode, text];
}

readline.createInterface({ input: process.stdin }).on("line", async (/** @type {string} */ line) => {
  const message = JSON.parse(line);
  try {
    console.log(JSON.stringify(address ? await perform(message) : model(message)));
  } catch (error) {
    console.log(JSON.stringify({ outcome: "info", error: String(error) }));
  }
});
