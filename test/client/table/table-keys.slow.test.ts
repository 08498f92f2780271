import { describe, expect, it } from 'vitest'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import { failure } from '../../support/promises.ts'
import { contentsOf, KINDS, startTables } from './tables.ts'

describe('a table of some keys', () => {
  it.each(KINDS.flatMap((kind) => [true, false].map((keyIndex) => ({ kind, keyIndex }))))(
    'KEY-20: the $kind, key index $keyIndex, logs that end in other keys -> ready, and refresh returns',
    async ({ kind, keyIndex }) => {
      const { stage, topic, open, write } = await startTables(kind, { partitions: 3, keyIndex })
      const others = () => stage.done(topic.sendAll('cdefghij'.split('').map((key) => ({ key, value: '' }))))
      await write({ a: '1' })
      await others()
      const table = await open({ keys: ['a', 'b'] })
      expect(contentsOf(table)).toEqual({ a: '1' })
      await write({ a: null, b: '2' })
      for (const { token } of await others()) await stage.done(table.refresh(token, { timeout: '2s' }))
      await stage.done(table.refresh())
      expect(contentsOf(table)).toEqual({ b: '2' })
    },
  )

  it('a short delete.retention.ms, and traffic on other keys only -> no reload', async () => {
    const { stage, open, write, log } = await startTables('client', {
      compact: true,
      configs: { 'delete.retention.ms': '1000' },
    })
    const table = await open({ keys: ['a'] })
    for (let i = 0; i < 40; i++) {
      await write({ b: '' })
      await stage.pass(100)
    }
    expect([table.error, log.named('table-reloading')]).toEqual([null, []])
  })

  it('a token for one key -> it reads and writes that key, and no other', async () => {
    const settings = { login: 'required', authorizer: 'on' }
    const { stage, write } = await startTables('client', { keyIndex: true, compact: true }, { settings })
    await write({ a: '1', b: '1' })
    const scopes = (['read', 'write'] as const).map((access) => ({
      resource: 'topic-key' as const,
      name: 't',
      key: 'a',
      access,
    }))
    const { token } = await stage.done(stage.admin.tokens.create({ scopes }))
    const topic = stage.cluster.client({ options: { auth: { token } } }).client.topic('t', { value: text() })
    const table = await stage.done(topic.table({ keys: ['a'] }))
    await stage.done(table.set('a', '2'))
    expect(contentsOf(table)).toEqual({ a: '2' })
    await expect(table.set('b', '2')).rejects.toMatchObject(failure('INVALID_ARGUMENT', /not among/))
    for (const keys of [undefined, ['b']])
      await expect(stage.done(topic.table({ keys }))).rejects.toMatchObject(
        failure('TOPIC_AUTHORIZATION_FAILED'),
      )
  })
})
