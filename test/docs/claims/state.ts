import { expect } from 'vitest'
import { z } from 'zod'
import { type Client, json, type Topic } from '../../../src/client/node.ts'
import type { Claims } from '../samples/claims.ts'
import { prints, stored } from '../samples/fixtures.ts'

async function indexed(client: Client, name: string): Promise<Topic<object | null>> {
  const topic = client.topic(name, { value: json<object>(), tombstones: true })
  await topic.create({ keyIndex: true })
  return topic
}

export const CLAIMS: Claims = {
  'docs/guides/state.md': {
    'State by key': prints('20'),
    'Change a field, or nothing': async ({ client, run }) => {
      await (await indexed(client, 'users')).append('ada', [{ isVerified: false, plan: 'pro' }])
      const users = client.topic('users', { value: json(z.looseObject({ isVerified: z.boolean() })) })
      const sample = await run()
      const outcomes = await Promise.all(['ada', 'ada', 'bob'].map((id) => sample.call('verify', users, id)))
      expect(outcomes).toEqual([true, false, false])
      expect((await stored(client, 'users')).slice(1)).toEqual(['{"isVerified":true,"plan":"pro"}'])
    },
    'Append on a condition': async ({ client, run }) => {
      const ledger = await indexed(client, 'ledger')
      const sample = await run()
      expect(await sample.call('withdraw', ledger, 80)).toBe(false)
      await ledger.append('ada', [{ reason: 'deposit', balance: 100 }])
      const outcomes = await Promise.all([80, 80, 80].map((cents) => sample.call('withdraw', ledger, cents)))
      expect(outcomes.filter(Boolean)).toHaveLength(1)
      expect((await stored(client, 'ledger')).map((value) => JSON.parse(value).balance)).toEqual([
        100, 20, 15,
      ])
    },
    'Drop duplicates': async ({ client, run }) => {
      const payments = await indexed(client, 'payments')
      const sample = await run()
      for (const id of ['a', 'b', 'a'])
        await sample.call('onWebhook', payments, { id, user: 'ada', cents: 5 })
      expect(sample.lines).toEqual(['0 false', '1 false', '0 true'])
    },
    'Follow one key': async ({ client, run }) => {
      const accounts = await indexed(client, 'accounts')
      await accounts.append('ada', [{ cents: 1 }])
      const sample = await run()
      const following = sample.call('follow', accounts)
      await sample.printed('1')
      await accounts.append('bob', [{ cents: 2 }])
      await accounts.append('ada', [{ cents: 3 }])
      await sample.printed('1', '3')
      await Promise.all([client.close(), following])
    },
  },
  'docs/reference/append-behavior.md': {
    "Append to a key's history": async ({ client, run }) => {
      const ledger = await indexed(client, 'ledger')
      await ledger.append('ada', [{ cents: 60 }, { cents: 40 }])
      await ledger.append('bob', [{ cents: 500 }])
      for (const outcome of await Promise.allSettled([run(), run()]))
        if (outcome.status === 'rejected') expect(outcome.reason).toMatchObject({ code: 'CONDITION_FAILED' })
      await run()
      expect((await stored(client, 'ledger')).slice(3)).toEqual(['{"cents":-80}'])
    },
  },
  'docs/reference/table-behavior.md': {
    'Table behavior': prints(expect.stringContaining('dark-mode'), 'true'),
  },
  'docs/guides/postgres-outbox.md': {
    'Publish events from PostgreSQL': async ({ client, run }) => {
      const rows = ['placed', 'paid'].map((value, i) => ({ id: `row-${i}`, key: 'o-1', value }))
      const dies = (): Promise<void> => Promise.reject(new Error('the relay died'))
      await expect(run({ globals: { rows, deleteRows: dies } })).rejects.toThrow('the relay died')
      await run({ globals: { rows, deleteRows: () => rows.splice(0) } })
      expect([rows, await stored(client, 'order-events')]).toEqual([[], ['placed', 'paid']])
    },
  },
}
