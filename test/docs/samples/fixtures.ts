// Set-up and checks that many samples share.
import { expect } from 'vitest'
import type { Client } from '../../../src/client/node.ts'
import type { RunningSample } from './running-sample.ts'
import type { Check } from './sandbox.ts'

export async function fill(
  client: Client,
  topic: string,
  values: readonly string[],
  key: string | null = null,
): Promise<void> {
  await client.admin.createTopic({ name: topic, ifNotExists: true })
  const producer = client.producer()
  await Promise.all(values.map((value) => producer.send({ topic, key, value })))
}

/** The committed values of the first partition. */
export async function stored(client: Client, topic: string): Promise<readonly string[]> {
  const { records } = await client.read({ topic, limit: 100_000 })
  return records.map(({ value }) => Buffer.from(value!).toString('latin1'))
}

/** The attempts and the error of each dead letter. */
export async function deadLetters(client: Client, topic: string, group: string): Promise<readonly string[]> {
  const { letters } = await client.deadLetters.list({ topic, group })
  return letters.map(({ source }) => `${source?.attempts}: ${source?.error.message}`)
}

/** A new group starts at the end, so it sees only what is sent once it has offsets. */
export async function hasStarted(client: Client, group: string): Promise<boolean> {
  const { partitions } = await client.admin.groups.describe(group).catch((error: unknown) => {
    expect(error).toMatchObject({ code: 'GROUP_ID_NOT_FOUND' })
    return { partitions: [] }
  })
  return partitions.length > 0 && partitions.every(({ position }) => position !== null)
}

/** A loop that starts at the end shows only by printing that it has started. Afterwards it has caught up, and `lines` is empty. */
export async function whenFollowing(sample: RunningSample, client: Client, topic: string): Promise<void> {
  const producer = client.producer()
  await sample.until(async () => {
    await producer.send({ topic, value: 'probe' })
    return sample.lines.length > 0
  })
  await producer.send({ topic, value: 'last probe' })
  await sample.until(() => sample.lines.includes('last probe'))
  expect(sample.lines.splice(0)[0]).toBe('probe')
}

export function prints(...expected: readonly unknown[]): Check {
  return async ({ run }) => expect((await run()).lines).toEqual(expected)
}
