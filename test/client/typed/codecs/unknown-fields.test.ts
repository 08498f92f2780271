import * as v from 'valibot'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { z } from 'zod'
import { createLog } from '../../../../src/base/logger-adapter.ts'
import { type Client, json, msgpack, type StandardSchema } from '../../../../src/index.ts'
import { startCluster, type TestCluster } from '../../../../src/testing/index.ts'

let cluster: TestCluster
let client: Client
let topicCount = 0
const warnings: string[] = []

beforeAll(async () => {
  cluster = await startCluster({ brokers: 1 })
  const log = createLog((_, event, { detail }) => {
    if (event === 'unknown-fields-stored') warnings.push(String(detail))
  })
  client = cluster.client({ log })
})

afterAll(() => cluster.stop())

const namedFields = (): (string | undefined)[] =>
  warnings.splice(0).map((one) => /does not name: (.*?)\. They/.exec(one)?.[1])

const User = z.object({ id: z.number() })
const Renaming = z.object({ cents: z.number() }).transform(({ cents }) => ({ euros: cents / 100 }))
const manyFields = Object.fromEntries('a b c d e f g'.split(' ').map((name) => [name, 1]))

const CASES: readonly [title: string, schema: StandardSchema, value: unknown, fields: string | null][] = [
  ['an extra field', User, { id: 1, password: 'secret' }, 'password'],
  ['the name of a method', User, { id: 1, valueOf: 1 }, 'valueOf'],
  ['a null field', User, { id: 1, note: null }, 'note'],
  ['Valibot', v.object({ id: v.number() }), { id: 1, password: 'secret' }, 'password'],
  ['an async schema', User.refine(async () => true), { id: 1, password: 'secret' }, 'password'],
  [
    'items of a list',
    z.object({ users: z.array(User) }),
    { users: [{ id: 1 }, { id: 2, x: 1 }, { id: 3, x: 1 }] },
    'users[1].x',
  ],
  ['beside a converted field', z.object({ at: z.coerce.date() }), { at: new Date(0), x: {} }, 'x'],
  ['beside a method', User, { id: 1, x: 1, save: () => {} }, 'x'],
  ['beside a renamed field', Renaming, { cents: 1, x: 1 }, 'x'],
  ['an odd name', User, { id: 1, 'a\nb': 1 }, '["a\\nb"]'],
  ['many fields', User, { id: 1, ...manyFields }, 'a, b, c, d, e, and 2 more'],
  ['only named fields', User, { id: 1 }, null],
  ['an undefined field', User, { id: 1, note: undefined }, null],
  ['a loose schema', z.looseObject({}), { x: 1 }, null],
  ['a record', z.record(z.string(), z.unknown()), { x: { y: 1 } }, null],
  ['a default', z.object({ n: z.number().default(1) }), {}, null],
  ['a renamed field', Renaming, { cents: 1 }, null],
  ['a transform to text', User.transform(({ id }) => `user ${id}`), { id: 1 }, null],
  ['a filtered list', z.array(User).transform((users) => users.slice(1)), [{ id: 1 }, { id: 2 }], null],
  [
    'an output whose getter throws',
    User.transform(() => ({
      get id() {
        throw new Error('not loaded')
      },
    })),
    { id: 1 },
    null,
  ],
]

it.each(CASES)(
  'send: %s -> warns at most once of stored fields that the schema does not name',
  async (_, schema, value, fields) => {
    for (const codec of [json(schema), msgpack(schema)]) {
      const name = `topic-${topicCount++}`
      await client.topic(name, { value: codec }).create()
      await client.topic(name, { value: codec }).send(value)
      await client.topic(name, { value: codec }).sendAll([{ value }])
      expect(warnings.join()).not.toContain('secret')
      expect(namedFields()).toEqual(fields === null ? [] : [fields])
    }
  },
)

it('send: the first unknown field in a later value -> a warning, and the field is stored', async () => {
  const users = client.topic('later', { value: json(User) })
  await users.create({ keyIndex: true })
  await users.send({ id: 1 })
  await users.send({ id: 2, x: 1 } as never, { key: 'k' })
  expect(namedFields()).toEqual(['x'])
  expect((await client.topic('later', { value: json() }).get('k'))?.value).toEqual({ id: 2, x: 1 })
})

it('send: a schema that renames a field -> one more validation in all, not for each value', async () => {
  let validations = 0
  const prices = client.topic('prices', { value: json(Renaming.refine(() => ++validations > 0)) })
  await prices.create()
  for (let cents = 0; cents < 5; cents++) await prices.send({ cents })
  expect(validations).toBe(6)
})

it('update: warns of a field that the function adds, but not of one that another schema has stored', async () => {
  const users = client.topic('updated', { value: json(User) })
  await users.create({ keyIndex: true })
  await client.topic('updated', { value: json() }).send({ id: 1, newer: true }, { key: 'old' })
  await users.update('old', (user) => Object.assign(user!, { id: 2 }))
  expect(namedFields()).toEqual([])
  await users.update('new', () => ({ id: 1, x: 1 }))
  expect(namedFields()).toEqual(['x'])
})
