// A long poll is a request that waits at the broker until there is something to return, such as a fetch. A connection allows only so many
// requests in flight, so many readers could leave no slot for writes and heartbeats.
//
// This file lets LONG_POLLS_MAX polls per connection wait for as long as they ask. Further polls queue in a *lane* for their kind, and take
// *turns*: each is sent with a short wait, and then makes room for the next. So every reader makes progress, and the rate of empty
// responses does not grow with the number of readers.
import { VltavaError } from '../../model/errors.ts'
import { LONG_POLLS_MAX } from '../../model/limits.ts'

/** The polls that one lane may have in flight. All lanes and the fetch sessions together fit into the slots that LONG_POLLS_MAX leaves. */
const TURNS_MAX = 32
const TURN_WAIT_MS = 125

/**
 * Each lane has its own turns, so that idle readers delay neither a reader with a backlog nor a queue's worker. `backlog` is for readers
 * and workers that expect records at once, and `group-wait` for calls that wait until a group has committed an offset.
 */
type LaneName = 'backlog' | 'idle-reader' | 'idle-worker' | 'group-wait'

interface LongPoll<T> {
  /** With null, the poll never waits for a turn. That is for fetch sessions, which are few, and whose requests must keep their order. */
  readonly lane: LaneName | null
  readonly maxWaitMs: number
  /** Checked after a wait for a turn. If false, nothing is sent, and the poll fails with CLOSED. */
  readonly isWanted?: () => boolean
  readonly send: (maxWaitMs: number) => Promise<T>
}

interface Slots {
  count: number
}

interface Lane extends Slots {
  /** Oldest first. Empty unless all turns are taken. */
  readonly waiting: (() => void)[]
}

interface ConnectionPolls extends Slots {
  readonly lanes: { [Name in LaneName]?: Lane }
}

export class LongPolls {
  readonly #byConnection = new WeakMap<object, ConnectionPolls>()

  send<T>(connection: object, { lane: name, maxWaitMs, isWanted, send }: LongPoll<T>): Promise<T> {
    const polls = this.pollsOf(connection)
    if (name === null || polls.count < LONG_POLLS_MAX) return occupy(polls, send(maxWaitMs))
    const lane = polls.lanes[name] ?? { count: 0, waiting: [] }
    polls.lanes[name] = lane
    const startTurns = (): void => {
      while (lane.count < TURNS_MAX && lane.waiting.length > 0) lane.waiting.shift()!()
    }
    return new Promise((resolve, reject) => {
      lane.waiting.push(() => {
        if (isWanted?.() === false) reject(new VltavaError('CLOSED'))
        else resolve(occupy(lane, send(Math.min(maxWaitMs, TURN_WAIT_MS))).finally(startTurns))
      })
      startTurns()
    })
  }

  pollsOf(connection: object): ConnectionPolls {
    const polls = this.#byConnection.get(connection) ?? { count: 0, lanes: {} }
    this.#byConnection.set(connection, polls)
    return polls
  }
}

/** Not a method, so that the browser reader leaves it out. */
export function countPolls({ count, lanes }: ConnectionPolls): number {
  return Object.values(lanes).reduce((sum, lane) => sum + lane.count, count)
}

function occupy<T>(slots: Slots, response: Promise<T>): Promise<T> {
  const release = (): void => void slots.count--
  slots.count++
  response.then(release, release)
  return response
}
