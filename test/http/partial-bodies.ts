import { expect, it } from 'vitest'
import { CLOSE, ORIGIN, playHttp, TEXT } from './http-scene.ts'

export const S = 't/streams/s'

export const streamOf = (text: string) => new Response(text).body!

export function itRefusesParsedBodies(
  rows: [what: string, rest: string, headers: Record<string, string>][],
): void {
  it.each(rows)('a body parser has left %s -> every write is refused with the remedy', (_, rest, headers) =>
    playHttp({}, async ({ gateway, client }) => {
      await client.admin.createTopic({ name: 'values', partitions: 1, keyIndex: true })
      const one = gateway({ topics: ['values'] })
      await one.put('values/keys/a', 'first')
      await one.put(S)
      const results = [
        await one.put('values/keys/a', streamOf(rest), headers),
        await one.put('values/keys/a', undefined, headers),
        await one.post('values/records?key=a', streamOf(rest), headers),
        await one.put('t/streams/new', streamOf(rest), headers),
        await one.post(S, streamOf(rest), { ...headers, ...CLOSE }),
      ]
      for (const { status, json } of results)
        expect([status, json]).toMatchObject([
          500,
          { definite: true, message: expect.stringContaining('before any body parser') },
        ])
      expect((await one.get('values/keys/a')).text).toBe('first')
      expect((await one.get('t/streams/new')).status).toBe(404)
      expect((await one.get(S)).headers['stream-closed']).toBeUndefined()
    }),
  )
}

export function itRefusesAbandonedBody(part: string): void {
  it(`a sender without Content-Length has left, and its body ends after "${part}" -> nothing is stored`, () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway()
      await one.put(S, 'a')
      const init = {
        method: 'POST',
        headers: { ...TEXT, ...CLOSE },
        body: streamOf(part),
        signal: AbortSignal.abort(),
      }
      const response = await one.handler(new Request(`${ORIGIN}/v1/topics/${S}`, { ...init, duplex: 'half' }))
      const { text, headers } = await one.get(S)
      expect([response.status, text, headers['stream-closed']]).toEqual([400, 'a', undefined])
    }))
}
