// The samples for web pages run on the real reader, over sockets. test/browser/ runs the reader in Chromium.
import { expect } from 'vitest'
import { text } from '../../../src/client/node.ts'
import type { Reader } from '../../../src/client/reader.ts'
import type { Claim, Claims } from '../samples/claims.ts'
import { fill, whenFollowing } from '../samples/fixtures.ts'
import type { Check, Sandbox } from '../samples/sandbox.ts'

const DENIED = { code: 'TOPIC_AUTHORIZATION_FAILED' }

const open = (check: Check): Claim => ({ cluster: { sockets: true }, check })
const locked = (check: Check): Claim => ({
  cluster: { sockets: true, settings: { login: 'required' } },
  check,
})

async function read(
  reader: Reader,
  topic: string,
  options: { keys?: string[] } = {},
): Promise<readonly string[]> {
  const values: string[] = []
  for await (const { value } of reader.topic(topic, { value: text() }).records({ ...options, follow: false }))
    values.push(value)
  return values
}

/** The user of the web server, who may read more than the tokens grant. */
async function createWebUser({ client }: Sandbox): Promise<{ user: string; password: string }> {
  const password = 'the password of web'
  await client.admin.users.create({ name: 'web', password })
  await client.admin.acls.add([{ principal: 'User:web', operation: 'read', resource: 'topic', name: '*' }])
  await fill(client, 'prices', ['5'])
  await client.topic('orders', { value: text() }).create({ keyIndex: true })
  await fill(client, 'orders', ['{"cents":1}'], 'ada')
  await fill(client, 'orders', ['{"cents":2}'], 'bob')
  return { user: 'web', password }
}

async function pageToken(sandbox: Sandbox): Promise<string> {
  const { password } = await createWebUser(sandbox)
  const server = await sandbox.run({ name: 'Authenticate with a token', env: { VLTAVA_PASSWORD: password } })
  return await server.call<string>('createPageToken')
}

async function readerOfAda(sandbox: Sandbox): Promise<Reader> {
  const web = sandbox.cluster.client({ auth: await createWebUser(sandbox) })
  const server = await sandbox.run({ name: 'Show users only their own records' })
  return sandbox.reader({ auth: { token: await server.call<string>('createUserToken', web, 'ada') } })
}

export const CLAIMS: Claims = {
  'docs/guides/browsers.md': {
    'Read a topic in a browser': open(async ({ start, client }) => {
      await fill(
        client,
        'prices',
        Array.from({ length: 12 }, (_, cents) => JSON.stringify({ cents })),
        'tea',
      )
      const shown: string[] = []
      const body = { prepend: ({ textContent }: { textContent: string }) => shown.unshift(textContent) }
      const sample = start({ globals: { document: { createElement: () => ({}), body } } })
      await sample.until(() => shown.length >= 10)
      await fill(client, 'prices', ['{"cents":12}'], 'tea')
      await sample.until(() => shown.length >= 11)
      expect(shown).toEqual(Array.from({ length: 11 }, (_, i) => `tea: ${12 - i}`))
    }),
    'Authenticate with a token': locked(async (sandbox) => {
      const reader = sandbox.reader({ auth: { token: await pageToken(sandbox) } })
      expect(await read(reader, 'prices')).toEqual(['5'])
      await expect(read(reader, 'orders')).rejects.toMatchObject(DENIED)
    }),
    'Authenticate with a token (2)': locked(async (sandbox) => {
      const token = await pageToken(sandbox)
      const page = await sandbox.run({ globals: { fetch: async () => new Response(token) } })
      expect(await read(page.exports['reader'] as Reader, 'prices')).toEqual(['5'])
    }),
    'Show users only their own records': locked(async (sandbox) => {
      const reader = await readerOfAda(sandbox)
      expect(await read(reader, 'orders', { keys: ['ada'] })).toEqual(['{"cents":1}'])
      await expect(read(reader, 'orders')).rejects.toMatchObject(DENIED)
    }),
    'Show users only their own records (2)': locked(async (sandbox) => {
      const reader = await readerOfAda(sandbox)
      const page = await sandbox.run()
      await expect(page.call('showOrders', reader, 'bob')).rejects.toMatchObject(DENIED)
      const showing = page.call('showOrders', reader, 'ada')
      await page.printed('1')
      await fill(sandbox.client, 'orders', ['{"cents":3}'], 'ada')
      await page.printed('1', '3')
      await Promise.all([reader.close(), showing])
    }),
  },
  'docs/reference/browser-reader.md': {
    'Handle lost connections and errors': open(async ({ start, cluster, client }) => {
      await fill(client, 'news', ['before'])
      const sample = start()
      await whenFollowing(sample, client, 'news')
      await cluster.kill(1)
      await sample.printed(expect.stringMatching(/^Reconnecting: /))
      await cluster.restart(1)
      await fill(client, 'news', ['after'])
      await sample.until(() => sample.lines.includes('after'))
      expect(sample.lines.filter((line) => !line.startsWith('Reconnecting'))).toEqual(['after'])
    }),
  },
  'docs/reference/table-behavior.md': {
    'In a browser': open(async ({ run, client }) => {
      await client.topic('prices', { value: text() }).create({ compact: true })
      await fill(client, 'prices', ['1', '2'], 'tea')
      const sample = await run()
      await fill(client, 'prices', ['3'], 'cocoa')
      await fill(client, 'prices', ['4'], 'coffee')
      await sample.printed("[ [ 'coffee', 4 ], [ 'tea', 2 ] ]")
    }),
  },
}
