// A write whose first attempt is stored, while the client learns nothing of it.
import { eraseKeys } from '../../../src/formats/protocol/erasure.ts'
import { append } from '../../../src/formats/protocol/keys.ts'
import { connectionLost, type Numbers, tap } from './scene.ts'

export type Write = (topic: Numbers) => Promise<{ readonly duplicate?: boolean }>
export type WriteApi = typeof append | typeof eraseKeys

const id = 'i'

export const WRITES: [title: string, api: WriteApi, write: Write][] = [
  ['send', append, (topic) => topic.send(1, { key: 'a', id })],
  ['send without a key', append, (topic) => topic.send(1, { id })],
  ['append', append, (topic) => topic.append('a', [1, 2], { id, ifVersion: null })],
  ['erase', eraseKeys, (topic) => topic.erase('a', { id })],
  ['update', append, (topic) => topic.update('a', () => 1, { id }) as ReturnType<Write>],
  ['a unique job', append, (topic) => topic.send(1, { id, unique: 'until-finished' })],
  ['a delayed job', append, (topic) => topic.send(1, { id, delay: '1h' })],
]

/** Drops the next response that is no refusal, after `meanwhile`. Returns the interceptors of the later requests. */
export function loseResponse(api: WriteApi, meanwhile: () => Promise<unknown> = async () => {}) {
  const { next } = tap(api)
  const lose: (typeof next)[number] = async (send) => {
    const response = await send()
    const { outcome = 'refused' } = response.body.partitions[0]!.items[0] ?? {}
    if (outcome !== 'refused') return meanwhile().then(connectionLost)
    next.unshift(lose)
    return response
  }
  next.push(lose)
  return next
}
