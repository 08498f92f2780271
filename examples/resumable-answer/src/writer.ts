// Writes an answer into a stream. Every request is safe to repeat.
import { setTimeout as sleep } from 'node:timers/promises'

type Send = (request: Request) => Promise<Response>

const TEXT = { 'content-type': 'text/plain; charset=utf-8' }
const ATTEMPTS = 10

/** After a 503 nothing is stored, and after a 504 the outcome is unknown. */
async function write(send: Send, url: URL, init: RequestInit): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const response = await send(new Request(url, init))
    if (response.ok) return
    const problem = `${response.status} ${await response.text()}`
    if (![503, 504].includes(response.status) || attempt === ATTEMPTS) throw new Error(problem)
    await sleep(1000 * Number(response.headers.get('retry-after') ?? 1))
  }
}

/** The stream is erased an hour after its last read or write. */
export function createStream(send: Send, url: URL): Promise<void> {
  return write(send, url, { method: 'PUT', headers: { ...TEXT, 'stream-ttl': '3600' } })
}

/** The stream stores each sequence number of a producer once. */
export async function writeAnswer(send: Send, url: URL, pieces: AsyncIterable<string>): Promise<void> {
  let sequence = 0
  const append = (body: string, headers = {}) => {
    const producer = { 'producer-id': 'model', 'producer-epoch': '0', 'producer-seq': String(sequence++) }
    return write(send, url, { method: 'POST', headers: { ...TEXT, ...producer, ...headers }, body })
  }
  for await (const piece of pieces) if (piece !== '') await append(piece)
  await append('', { 'stream-closed': 'true' })
}
