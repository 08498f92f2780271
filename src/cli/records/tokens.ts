// The consistency tokens of --print-token, --depends-on and --after. Such a token names the offsets of some writes, so that a later read
// can wait until its replica has them (read-your-writes).
import type { Client } from '../../client/client.ts'
import type { Receipt } from '../../client/common/records.ts'
import { parseToken } from '../../client/common/token.ts'
import { TokenPositions } from '../../client/reads/token-positions.ts'
import { toVltavaError } from '../../model/errors.ts'
import type { IsolationLevel } from '../../model/transactions/transaction.ts'
import { UsageError } from '../terminal/terminal.ts'

export function parseTokenOption(token: string | undefined, option: string): string | undefined {
  try {
    if (token !== undefined) parseToken(token)
    return token
  } catch (error) {
    throw new UsageError(`${option}: ${toVltavaError(error).message}`)
  }
}

/** Builds a consistency token for all acknowledged records, from the highest offset per partition and leader epoch. */
export class ConsistencyTokenBuilder {
  readonly #highestOffsetReceipts = new Map<string, Receipt>()

  add(receipt: Receipt): void {
    const key = `${receipt.partition}/${receipt.leaderEpoch}`
    if (receipt.offset > (this.#highestOffsetReceipts.get(key)?.offset ?? -1))
      this.#highestOffsetReceipts.set(key, receipt)
  }

  /** Throws TOKEN_TOO_LARGE if the consistency token would not fit in a cookie. */
  text(): string {
    const positions = new TokenPositions()
    for (const { token } of this.#highestOffsetReceipts.values()) positions.addToken(token)
    return positions.token()
  }
}

/**
 * Waits until the token's records can be read. With acks=1 or an open transaction, they may still be beyond the offset at which
 * `--exit-at-end` would stop.
 */
export async function whenTokenOffsetsCommitted(
  client: Client,
  {
    topic,
    after,
    partition: only,
    isolation,
  }: {
    readonly topic: string
    readonly after: string
    readonly partition: number | null
    readonly isolation?: IsolationLevel | undefined
  },
): Promise<void> {
  const { id } = await client.admin.describeTopic(topic)
  const marks = parseToken(after).filter(
    (mark) => mark.topic.topicId === id && (only === null || mark.partition === only),
  )
  await Promise.all(
    marks.map(({ partition }) => client.read({ topic, partition, after, isolation, from: 'end' })),
  )
}
