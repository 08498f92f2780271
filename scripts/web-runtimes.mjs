// The part of `try-package.mjs` that runs the installed client and HTTP handler on Deno and on workerd.
import { deepStrictEqual, match, ok } from 'node:assert'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { npm } from './npm.mjs'

/** @typedef {{ project: string, tools: string, env: Record<string, string> }} Launch */
/** @typedef {Omit<RequestInit, 'headers'> & { headers?: Record<string, string> }} CallOptions */
/** @typedef {(path: string, init?: CallOptions) => Promise<Response>} Call Sends an authenticated request to the runtime's server. */
/** @typedef {{ packages: string[], start: typeof startDeno, check?: (call: Call) => Promise<void> }} WebRuntime */

/**
 * docs/reference/client-environments.md names these versions. The binaries are optional dependencies, so no install script
 * is needed.
 * @type {Record<string, WebRuntime>}
 */
export const WEB_RUNTIMES = {
  deno: { packages: ['deno@2.9.6'], start: startDeno },
  workerd: { packages: ['workerd@1.20261217.1', 'esbuild@0.28'], start: startWorkerd, check: checkWorker },
}
const COMPATIBILITY_DATE = '2026-12-01'

/** A deadline against hangs. */
const TIMEOUT_MS = 120_000
const SECRETS = { PASSWORD: 'the password of web', API_KEY: 'the-key' }

/**
 * Each start function returns a process that prints its port as a line of JSON.
 * @param {Launch} launch
 * @returns {import('node:child_process').ChildProcessByStdio<null, import('node:stream').Readable, null>}
 */
function startDeno({ project, tools, env }) {
  const scope = join(tools, 'node_modules/@deno')
  // The package's own command is a wrapper that would not pass a signal on.
  const program = readdirSync(scope)
    .flatMap((platform) => ['deno', 'deno.exe'].map((name) => join(scope, platform, name)))
    .find(existsSync)
  ok(program, 'the package deno has no binary for this platform')
  return spawn(program, ['run', '--no-prompt', '--allow-net', '--allow-env', 'web-job-deno.mjs'], {
    cwd: project,
    env: { ...env, DENO_DIR: join(tools, 'deno'), DENO_NO_UPDATE_CHECK: '1' },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
}

/** @param {Launch} launch */
function startWorkerd({ project, tools, env }) {
  const require = createRequire(join(tools, 'package.json'))
  const manual = readFileSync(join(project, 'node_modules/vltava/docs/guides/runtimes.md'), 'utf8')
  const worker = /^## Cloudflare Workers$.*?^```ts$(.*?)^```$/ms.exec(manual)?.[1]
  ok(worker, 'the manual has no sample of a Worker')
  writeFileSync(join(project, 'manual-worker.ts'), worker)
  const settings = Object.entries(env)
  // Wrangler bundles with these conditions.
  require('esbuild').buildSync({
    entryPoints: [join(project, 'web-job-worker.mjs')],
    bundle: true,
    format: 'esm',
    conditions: ['workerd', 'worker', 'browser'],
    define: Object.fromEntries(
      settings.map(([name, value]) => [`globalThis.${name}`, JSON.stringify(value)]),
    ),
    outfile: join(tools, 'worker.js'),
  })
  const config = `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "main", worker = (
      modules = [(name = "worker.js", esModule = embed "worker.js")],
      compatibilityDate = "${COMPATIBILITY_DATE}",
      bindings = [${settings.map(([name, value]) => `(name = "${name}", text = "${value}")`).join(', ')}])),
    (name = "internet", network = (allow = ["local"]))],
  sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "main")]);`
  writeFileSync(join(tools, 'config.capnp'), config)
  return spawn(require('workerd').default, ['serve', '--control-fd=1', 'config.capnp'], {
    cwd: tools,
    stdio: ['ignore', 'pipe', 'inherit'],
  })
}

/** @param {Call} call */
async function checkHandler(call) {
  const text = { 'content-type': 'text/plain' }
  /** @type {(status: number, method: string, path: string, body?: string | null, headers?: Record<string, string>) => Promise<Response>} */
  const send = async (status, method, path, body = null, headers = {}) => {
    const response = await call(`/v1/topics/${path}`, { method, body, headers: { ...text, ...headers } })
    if (response.status !== status)
      throw new Error(`${method} ${path}: ${response.status} ${await response.text()}`)
    return response
  }
  await send(200, 'POST', 'orders/records?key=ada', 'tea')
  const [record] = JSON.parse(await (await send(200, 'GET', 'orders/records?key=ada')).text())
  deepStrictEqual(record.value, 'tea')
  const version = { 'if-match': (await send(200, 'HEAD', 'orders/keys/ada')).headers.get('etag') ?? '' }
  const large = 'coffee '.repeat(30_000)
  await send(200, 'PUT', 'orders/keys/ada', large, version)
  await send(412, 'PUT', 'orders/keys/ada', 'milk', version)
  ok((await (await send(200, 'GET', 'orders/keys/ada')).text()) === large)
  await send(204, 'DELETE', 'orders/keys/ada')

  const chat = 'chats/streams/ada/1'
  const offset = (await send(201, 'PUT', chat, 'one', { 'stream-ttl': '3600' })).headers.get(
    'stream-next-offset',
  )
  const poll = send(200, 'GET', `${chat}?live=long-poll&offset=${offset}`)
  const openEvents = async () => {
    const { body } = await send(200, 'GET', `${chat}?live=sse&offset=-1`)
    ok(body)
    return body.pipeThrough(new TextDecoderStream()).getReader()
  }
  /** @type {(reader: Awaited<ReturnType<typeof openEvents>>, wanted: string) => Promise<void>} */
  const readUntil = async (reader, wanted) => {
    for (let events = ''; !events.includes(wanted); ) {
      const { done, value } = await reader.read()
      ok(!done, `the events ended without ${wanted}: ${events}`)
      events += value
    }
  }
  const [staying, leaving] = [await openEvents(), await openEvents()]
  await readUntil(staying, 'data:one')
  await leaving.cancel()
  await send(204, 'POST', chat, 'two')
  deepStrictEqual(await (await poll).text(), 'two')
  await readUntil(staying, 'data:two')
  await send(204, 'POST', chat, 'three', { 'stream-closed': 'true' })
  await readUntil(staying, '~end\n\n')
  ok((await staying.read()).done)
  await send(204, 'DELETE', chat)
  await send(404, 'GET', chat)
}

/** @param {Call} call */
async function checkWorker(call) {
  /** @param {string} path */
  const get = async (path) => JSON.parse(await (await call(path)).text())
  const deadlineMs = performance.now() + TIMEOUT_MS
  while ((await get('/open-clients')) > 0) {
    ok(performance.now() < deadlineMs, 'the Worker of the manual has left a client open')
    await sleep(100)
  }
  for (const expected of ['ok', 'CROSS_REQUEST_IO', 'CROSS_REQUEST_IO']) {
    const outcomes = Object.entries(await get('/shared-client'))
    deepStrictEqual(
      outcomes,
      outcomes.map(([name]) => [name, expected]),
    )
  }
  const response = await call('/shared-handler')
  const { code, message } = JSON.parse(await response.text())
  deepStrictEqual([response.status, code], [500, 'CROSS_REQUEST_IO'])
  match(message, /one client for each request/)
}

/**
 * @param {string} name
 * @param {WebRuntime} runtime
 * @param {string} project
 * @param {string} tools
 */
async function tryRuntime(name, { start, check }, project, tools) {
  const testing = createRequire(join(project, 'package.json')).resolve('vltava/testing')
  const { startCluster } = await import(pathToFileURL(testing).href)
  const settings = { login: 'required', 'broker.session.timeout.ms': 30_000 }
  const cluster = await startCluster({ brokers: 1, sockets: true, settings })
  let server
  try {
    const { admin } = cluster.client()
    await admin.users.create({ name: 'web', password: SECRETS.PASSWORD, iterations: 4_096 })
    for (const topic of ['orders', 'chats'])
      await admin.createTopic({
        name: topic,
        partitions: 1,
        keyIndex: true,
        configs: { 'retention.ms': '-1' },
      })
    server = start({ project, tools, env: { BOOTSTRAP: cluster.bootstrap, ...SECRETS } })
    const { value: line } = await createInterface(server.stdout)[Symbol.asyncIterator]().next()
    ok(line, `${name} ended before it listened`)
    /** @type {Call} */
    const call = (path, init = {}) =>
      fetch(`http://127.0.0.1:${JSON.parse(line).port}${path}`, {
        ...init,
        headers: { authorization: `Bearer ${SECRETS.API_KEY}`, ...init.headers },
        signal: AbortSignal.timeout(TIMEOUT_MS),
      })
    deepStrictEqual(await (await call('/job')).text(), 'the web job is done')
    await checkHandler(call)
    await check?.(call)
    console.log(`${name}: the client and the handler work`)
  } finally {
    if (server?.kill('SIGKILL')) await once(server, 'exit')
    await cluster.stop()
  }
}

/**
 * @param {string} project has the package installed
 * @param {string} tools a directory for the runtimes, apart from the project so that their packages cannot hide a missing dependency
 * @param {string[]} names the runtimes to try; names of other kinds of runtime are ignored
 */
export async function tryWebRuntimes(project, tools, names) {
  const runtimes = Object.entries(WEB_RUNTIMES).filter(([name]) => names.includes(name))
  if (runtimes.length === 0) return
  mkdirSync(tools, { recursive: true })
  writeFileSync(join(tools, 'package.json'), '{}')
  const packages = runtimes.flatMap(([, runtime]) => runtime.packages)
  npm(['install', '--no-audit', '--no-fund', '--ignore-scripts', ...packages], { cwd: tools })
  for (const file of ['web-job.mjs', 'web-job-deno.mjs', 'web-job-worker.mjs'])
    copyFileSync(new URL(`user-programs/${file}`, import.meta.url), join(project, file))
  for (const [name, runtime] of runtimes) await tryRuntime(name, runtime, project, tools)
}
