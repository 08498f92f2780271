// A guestbook for any number of web servers. A session token in a cookie gives read-your-writes on all of them.
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { createClient } from 'vltava/client'

const { VLTAVA_BOOTSTRAP = 'ws://127.0.0.1:7101', PORT = '8080', REPLICA } = process.env
const readFrom = REPLICA ? Number(REPLICA) : 'any'
const topic = 'guestbook'
const client = createClient({ bootstrap: VLTAVA_BOOTSTRAP })
await client.admin.createTopic({ name: topic, partitions: 1, ifNotExists: true })

async function answer(request, session) {
  const token = /(?:^|;\s*)vltava=([^;]+)/.exec(request.headers.cookie ?? '')?.[1]
  if (token) session.observe(token)
  if (request.method !== 'POST') {
    const { records } = await session.read({ topic, from: { last: 20 }, readFrom, maxWaitMs: 500 })
    return [200, records.map(({ value }) => new TextDecoder().decode(value ?? undefined)).join('\n')]
  }
  if (!(Number(request.headers['content-length']) <= 1000)) return [413, 'Send a Content-Length up to 1000.']
  await session.send({ topic, value: await text(request) })
  return [201, 'Saved.']
}

function refusal(error) {
  console.error(error.message)
  // The session has discarded the invalid token, so the response sets a valid cookie.
  if (error.code === 'INVALID_TOKEN') return [400, 'Your cookie was not valid. Please try again.']
  return [503, `Please try again (${error.code}).`]
}

async function serve(request, response) {
  const session = client.session()
  const [status, body] = await answer(request, session).catch(refusal)
  const cookie = `vltava=${session.token({ dropOldest: true })}; Path=/; HttpOnly; SameSite=Lax`
  response.setHeader('content-type', 'text/plain; charset=utf-8')
  response.writeHead(status, { 'set-cookie': cookie, 'x-content-type-options': 'nosniff' }).end(`${body}\n`)
}

const server = createServer((req, res) => void serve(req, res).catch(() => res.destroy()))
server.listen(Number(PORT), '127.0.0.1', () => console.log(`http://127.0.0.1:${server.address().port}`))
