/** Counts once in each setup of `fetch` and undici, and prints what the setup has seen. The server notes how each call arrived. */

const [url, secureUrl, ca] = process.argv.slice(2);
const seen = {};
const original = globalThis.fetch;
const watch = (name) => {
  globalThis.fetch = (input, init) => {
    seen[name] = true;
    return original(input, init);
  };
};

watch("replaced before the import");
const { RaftallyClient } = await import("raftally-client");
const client = new RaftallyClient({ urls: [url], discoverMs: 0 });
const count = async (key) => (await client.increment(key)).value;
await count("replaced-before");
globalThis.fetch = original;
await count("standard");
watch("replaced after the import");
await count("replaced-after");
globalThis.fetch = new Proxy(original, {});
await count("proxy-of-fetch");
globalThis.fetch = original;
await new RaftallyClient({ urls: [url], discoverMs: 0, token: "secret" }).increment("token");
await new RaftallyClient({ urls: [secureUrl], discoverMs: 0, ca }).increment("ca");

const undici = await import("undici");
await count("imported");
undici.setGlobalDispatcher(new undici.Agent({ connections: 2 }));
await count("own-agent");
undici.setGlobalDispatcher(
  new undici.Agent().compose((dispatch) => (options, handler) => {
    seen.interceptor = true;
    return dispatch(options, handler);
  }),
);
await count("interceptor");

const mock = new undici.MockAgent();
mock.disableNetConnect();
const reply = { key: "mocked", value: 42, revision: 1, changed: true, index: 1, term: 1 };
mock.get(url).intercept({ method: "POST", path: "/v1/counters/mocked/increment" }).reply(200, reply);
undici.setGlobalDispatcher(mock);
seen.mocked = Number(await count("mocked"));
console.log(JSON.stringify(seen));
