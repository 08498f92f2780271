import { z } from 'zod'
import { bytes, json } from '../../../src/index.ts'
import { parseDeadLetter } from '../../../src/model/queues/dead-letter-format.ts'
import { toArray } from '../../support/promises.ts'
import type { Stage } from '../groups/stage.ts'

export const Order = z.object({ id: z.number() })

export const ordersOf = ({ client }: Pick<Stage, 'client'>) => client.topic('orders', { value: json(Order) })

export const withIds = (...ids: number[]) => ids.map((id) => ({ value: { id } }))

export async function lettersIn({ client }: Pick<Stage, 'client'>, topic = 'dlq.orders.billing') {
  const records = await toArray(
    client.topic(topic, { value: bytes(), tombstones: true }).records({ follow: false }),
  )
  return records.map(({ raw }) => parseDeadLetter(raw))
}

export async function storedIds(stage: Pick<Stage, 'client'>): Promise<number[]> {
  return (await toArray(ordersOf(stage).records({ follow: false }))).map(({ value }) => value.id)
}
