// biome-ignore-all lint/suspicious/noExplicitAny: each seed has a schema of its own
import { expect, it } from 'vitest'
import { z } from 'zod'
import { createLog } from '../../../src/base/logger-adapter.ts'
import { type Random, seededRandom } from '../../../src/base/random.ts'
import { json, msgpack } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { range } from './stage.ts'

const SEEDS = 600

/** Each has a schema, and its inputs. `undefined` leaves the field out. */
function fieldsOf(clock: { nowMs: number; serial: number }): [string, z.ZodType, unknown[]][] {
  return [
    ['plan', z.string().default('free'), [undefined, 'free', 'pro']],
    ['serial', z.number().default(() => clock.serial++), [undefined, -1]],
    ['createdMs', z.number().default(() => clock.nowMs), [undefined, 5]],
    ['price', z.int().transform((cents) => cents / 100), [0, 700, 1_250]],
    [
      'fee',
      z
        .number()
        .default(300)
        .transform((cents) => cents / 100),
      [undefined, 900],
    ],
    ['mail', z.string().toLowerCase(), ['ada', 'Ada', 'ADA']],
    ['at', z.coerce.date(), ['2024-01-01T02:00:00+02:00', '2024-01-01T00:00:00.000Z']],
    ['color', z.enum(['red', 'blue']).catch('red'), ['red', 'blue', 'pink']],
    [
      'note',
      z
        .string()
        .nullish()
        .transform((note) => note ?? undefined),
      [undefined, null, 'note'],
    ],
  ]
}

/** Changes `n`, and moves, copies, drops and adds items. It never changes `name`, so the test can tell the items apart. */
function edit(random: Random, value: any, newItem: () => object): any {
  let lists = [value.a, value.b]
  for (const step of range(1 + random.below(4)).map(() => random.below(8))) {
    const which = random.below(2)
    const list = lists[which]
    const at = random.below(list.length + 1)
    if (step === 0) list.reverse()
    else if (step === 1) lists[1 - which].push(...list.splice(at, 1))
    else if (step === 2) lists[which] = [...list.slice(1), newItem()]
    else if (step === 3) lists[which] = [newItem()]
    else if (step === 4) lists[which] = list.map((item: any) => ({ ...item, n: item.n + 1 }))
    else if (step === 5) lists = structuredClone(lists)
    else if (step === 6) list.push(newItem())
    else if (at < list.length) list[at].n++
  }
  const [a, b] = lists
  return random.below(2) === 0 ? { ...value, a, b } : Object.assign(value, { a, b })
}

it('random schemas, values and edits -> no call fails, readers get what it returned, and no unknown field moves or goes unnoticed', async () => {
  await using cluster = await startCluster({ brokers: 1 })
  await cluster.client().topic('t', { value: json() }).create({ keyIndex: true })
  for (const seed of range(SEEDS)) {
    const random = seededRandom(seed)
    const clock = { nowMs: 1_800_000_000_000, serial: 0 }
    const fields = fieldsOf(clock).filter(() => random.below(3) === 0)
    const hasIds = random.below(2) === 0
    const Item = z.object({
      name: z.string(),
      n: z.number(),
      id: z.string().optional(),
      ...Object.fromEntries(fields),
    })
    let count = 0
    const newItem = () => {
      const name = `item${count++}`
      const inputs = fields.map(([field, , all]) => [field, all[random.below(all.length)]])
      const given = inputs.filter(([, input]) => input !== undefined)
      return { name, n: random.below(2), ...(hasIds ? { id: name } : {}), ...Object.fromEntries(given) }
    }
    const storedItem = () => {
      const item = newItem()
      return { ...item, owner: item.name }
    }
    const stored = {
      a: range(random.below(4)).map(storedItem),
      b: range(random.below(3)).map(storedItem),
      extra: seed,
    }
    const storedNames = new Set([...stored.a, ...stored.b].map(({ name }) => name))

    const warnings: unknown[] = []
    const log = createLog((level, _, { detail }) => void (level === 'warn' && warnings.push(detail)))
    await using client = cluster.client({ log })
    const codec = seed % 3 === 0 ? msgpack : json
    const raw = client.topic('t', { value: codec<any>() })
    const topic = client.topic('t', { value: codec(z.object({ a: z.array(Item), b: z.array(Item) })) })
    await raw.append('k', [stored])
    let returned: any
    const { value } = await topic.update('k', (current) => (returned = edit(random, current, newItem)))
    clock.nowMs += 1_000

    const message = `seed ${seed}`
    expect((await topic.get('k'))?.value, message).toEqual(value)
    const asRead = (item: any) =>
      storedNames.has(item.name) ? item : { ...Item.parse(item), ...generatedOf(fields, item) }
    expect(value, message).toEqual({ a: returned.a.map(asRead), b: returned.b.map(asRead) })
    const after = (await raw.get('k'))!.value
    expect(after.extra, message).toBe(seed)
    for (const { name, owner } of [...after.a, ...after.b])
      if (owner !== undefined) expect(owner, message).toBe(name)
      else if (storedNames.has(name))
        expect(warnings, message).toEqual([expect.stringContaining('may be lost')])
  }
})

function generatedOf(fields: readonly [string, ...unknown[]][], item: any): object {
  const names = fields.map(([name]) => name).filter((name) => name === 'serial' || name === 'createdMs')
  return Object.fromEntries(names.map((name) => [name, item[name] ?? expect.any(Number)]))
}
