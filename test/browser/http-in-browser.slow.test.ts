// examples/resumable-answer, and what a browser may do with the handler, in Chromium.
import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { serve } from 'srvx'
import { expect, it, onTestFinished } from 'vitest'
import { deferred } from '../../src/base/async/promises.ts'
import { partitionForKey } from '../../src/formats/record/key-partition.ts'
import { createHandler, type Handler } from '../../src/http/index.ts'
import { startCluster } from '../../src/testing/index.ts'
import { describeInChromium, expectSoon, startConsoleCluster } from '../console/harness.ts'
import { buildExample } from '../docs/programs/example-project.ts'
import { NodeProcess } from '../docs/programs/program.ts'

type Fetch = (request: Request) => Response | Promise<Response>

/** Returns the origin. */
async function listen(fetch: Fetch): Promise<string> {
  const server = await serve({
    hostname: '127.0.0.1',
    port: 0,
    silent: true,
    gracefulShutdown: false,
    fetch,
  }).ready()
  onTestFinished(() => server.close(true))
  return new URL(server.url!).origin
}

async function startHandlers(count: number): Promise<Handler[]> {
  const cluster = await startCluster({ brokers: 1 })
  const client = cluster.client()
  for (const name of ['pages', 'answers'])
    await client.admin.createTopic({ name, partitions: 1, keyIndex: true })
  const options = {
    client,
    topics: ['pages'],
    streams: ['answers'],
    authorize: () => true,
    eraseExpired: false,
  }
  const handlers = Array.from({ length: count }, () => createHandler(options))
  onTestFinished(async () => {
    await Promise.all(handlers.map((handler) => handler.close()))
    await cluster.stop()
  })
  return handlers
}

const startHandler = async (): Promise<Handler> => (await startHandlers(1))[0]!

const html = (body: string): Response => new Response(body, { headers: { 'content-type': 'text/html' } })

const answerUpTo = (count: number): string =>
  `You asked: Proč?\n\nLet me count the ways:${Array.from({ length: count }, (_, i) => ` ${i + 1}`).join('')}`

/** Makes the example's model wait before each of these words until the test lets it go on. */
async function pauseModel(project: string, words: readonly string[]): Promise<(word: string) => void> {
  const gates = new Map(words.map((word) => [word, deferred<Response>()]))
  const origin = await listen(async (request) => await gates.get(await request.text())!.promise)
  renameSync(join(project, 'dist/model.js'), join(project, 'dist/real-model.js'))
  const model = `import * as real from './real-model.js'
    export async function* generate(question) {
      for await (const body of real.generate(question)) {
        if (${JSON.stringify(words)}.includes(body)) await fetch('${origin}', { method: 'POST', body })
        yield body
      }
    }`
  writeFileSync(join(project, 'dist/model.js'), model)
  return (word) => gates.get(word)!.resolve(new Response())
}

it('resumable-answer: the writer gets a 503 and loses a response -> each piece is stored once', async () => {
  const writer = await import(
    pathToFileURL(join(await buildExample('resumable-answer'), 'dist/writer.js')).href
  )
  const handler = await startHandler()
  const url = new URL('http://localhost/v1/topics/answers/streams/a')
  let count = 0
  // Every write is refused once, then stored without a response, and then repeated.
  const flaky: Fetch = async (request) => {
    const status = [503, 504, null][count++ % 3]
    const response = status === 503 ? null : await handler(request)
    return status ? new Response(null, { status, headers: { 'retry-after': '0' } }) : response!
  }
  await writer.createStream(flaky, url)
  await writer.writeAnswer(flaky, url, ['a', '', 'b'])
  const response = await handler(new Request(url))
  expect([await response.text(), response.headers.get('stream-closed'), count]).toEqual(['ab', 'true', 12])
})

describeInChromium('HTTP in a browser', (open) => {
  it('resumable-answer: a reload and a killed leader in the middle -> the whole text once, for its visitor only', async () => {
    const project = await buildExample('resumable-answer')
    const resume = await pauseModel(project, [' 21', ' 51'])
    const cluster = await startConsoleCluster({
      brokers: 3,
      settings: { 'broker.session.timeout.ms': 6_000 },
    })
    onTestFinished(() => cluster.stop())
    const env = { VLTAVA_BOOTSTRAP: cluster.bootstrap, PORT: '0', WORD_DELAY_MS: '5' }
    const origin = await new NodeProcess(['dist/server.js'], project, env).printed(/http:\S+(?=\n)/)
    const page = await open(origin)
    const answer = () => expectSoon(() => page.locator('#answer').textContent())

    await page.getByLabel('Question').fill('Proč?')
    await page.getByRole('button', { name: 'Ask' }).click()
    await answer().toBe(answerUpTo(20))
    resume(' 21')
    await page.reload()
    await answer().toBe(answerUpTo(50))

    const path = await page.evaluate<string>('sessionStorage.stream')
    const key = new TextEncoder().encode(path.split('/streams/')[1])
    const { partitions } = await cluster.client().admin.describeTopic('answers')
    const { leader, replicas } = partitions[partitionForKey(key, partitions.length)]!
    expect(replicas).toHaveLength(3)
    resume(' 51')
    await cluster.kill(leader!)
    await expectSoon(() => page.getByRole('status').textContent()).toBe('Done')
    expect(await page.locator('#answer').textContent()).toBe(answerUpTo(100))

    const stream = new URL(path, origin).href
    expect((await page.request.head(stream)).headers()['stream-ttl']).toBe('3600')
    expect((await page.request.delete(stream)).status()).toBe(403)
    expect((await (await open(origin)).request.get(stream)).status()).toBe(403)
    expect((await fetch(stream)).status).toBe(403)
  })

  it('a server that stops, and another that takes over later -> a bare EventSource goes on without a repeat', async () => {
    const [first, second] = await startHandlers(2)
    let current = first!
    let reconnectionCount = 0
    const origin = await listen((request) => {
      if (!request.url.includes('/v1/')) return html('<p></p>')
      // A second refusal shows that the first has left the last event id as it was.
      if (request.headers.has('last-event-id') && ++reconnectionCount > 2) current = second!
      return current(request)
    })
    const url = `${origin}/v1/topics/answers/streams/a`
    await fetch(url, { method: 'PUT', body: 'one' })
    const page = await open(origin)
    await page.evaluate(`new EventSource('${url}?offset=-1&live=sse')
      .addEventListener('data', ({ data }) => document.querySelector('p').append(data))`)
    const shown = () => expectSoon(() => page.locator('p').textContent())
    await shown().toBe('one')
    await first!.close()
    await second!(new Request(url, { method: 'POST', body: ', two' }))
    await shown().toBe('one, two')
  })

  it('HTTP-11: a stream and a key of text/html, opened -> their script does not run', async () => {
    const handler = await startHandler()
    const stored = '<p>inert</p><script>document.querySelector("p").textContent = "ran"</script>'
    const origin = await listen((request) => (request.url.includes('/v1/') ? handler(request) : html(stored)))
    const control = await open(origin)
    expect(await control.locator('p').textContent()).toBe('ran')
    // `open` would fail the test when the policy blocks the script.
    const page = await control.context().newPage()
    for (const url of [`${origin}/v1/topics/answers/streams/a`, `${origin}/v1/topics/pages/keys/a`]) {
      expect(
        (await fetch(url, { method: 'PUT', headers: { 'content-type': 'text/html' }, body: stored })).ok,
      ).toBe(true)
      await page.goto(url)
      expect(await page.locator('p').textContent()).toBe('inert')
    }
  })

  it("HTTP-11: a form on a foreign origin, with the user's cookie -> 403, and nothing is stored", async () => {
    const handler = await startHandler()
    const cookies: (string | null)[] = []
    const form: Fetch = ({ url }) =>
      html(
        `<form method="post" enctype="text/plain" action="${new URL(url).searchParams.get('to')}"><button name="from" value="${new URL(url).origin}">Send</button></form>`,
      )
    const own = await listen((request) => {
      if (request.method === 'POST') cookies.push(request.headers.get('cookie'))
      return new URL(request.url).pathname === '/' ? form(request) : handler(request)
    })
    const foreign = await listen(form)
    const [stream, records] = [`${own}/v1/topics/answers/streams/a`, `${own}/v1/topics/pages/records`]
    await fetch(stream, { method: 'PUT', body: '' })
    const context = (await open(own)).context()
    await context.addCookies([{ name: 'user', value: 'ada', url: own }])
    const submit = async (origin: string, action: string): Promise<number> => {
      const page = await context.newPage()
      await page.goto(`${origin}/?to=${action}`)
      const [response] = await Promise.all([page.waitForResponse(action), page.getByRole('button').click()])
      return response.status()
    }

    expect([await submit(foreign, stream), await submit(foreign, records)]).toEqual([403, 403])
    expect([await submit(own, stream), await submit(own, records)]).toEqual([204, 200])
    expect(cookies).toEqual(Array(4).fill('user=ada'))
    expect(await (await fetch(stream)).text()).toBe(`from=${own}\r\n`)
    expect(await (await fetch(records)).json()).toMatchObject([{ value: `from=${own}\r\n` }])
  })
})
