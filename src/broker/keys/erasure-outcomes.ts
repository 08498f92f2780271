// The outcomes of erasures, for the steps that hold back the response after the markers are committed.
import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { WireError } from '../../formats/protocol/error-schema.ts'
import type { eraseKeys } from '../../formats/protocol/keys/erasure-apis.ts'

type Result = ResponseOf<typeof eraseKeys>['partitions'][number]

export function isCommitted({ outcome }: Result['items'][number]): boolean {
  return outcome === 'stored' || outcome === 'duplicate'
}

/** Reports the committed erasures of a partition as `unknown`. */
export function unconfirmed(result: Result, error: WireError): Result {
  const items = result.items.map((item) =>
    isCommitted(item) ? { ...item, outcome: 'unknown' as const, error } : item,
  )
  return { ...result, items }
}
