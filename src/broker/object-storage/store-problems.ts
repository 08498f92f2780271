// The problems of a broker's object store that leave it readable. A store that is unusable is reported by the broker's survey.
import type { NodeFinding } from '../../model/problems.ts'
import type { ObjectCollector } from './tiering/object-collector.ts'
import type { StoreProbe } from './tiering/store-probe.ts'

export interface StoreState {
  readonly probe: StoreProbe
  readonly collector: ObjectCollector
  /** The URL of the store, if the system may erase it. */
  readonly temporaryUrl: string | null
}

export function* storeProblems({ probe, collector, temporaryUrl }: StoreState): Iterable<NodeFinding> {
  // A copy of a cluster has the same prefix in the store, and only one of the two may change it. `refusal` says why this one may not.
  const refusal = probe.ownership?.refusal ?? null
  if (refusal !== null) yield { code: 'object-store-not-owned', ...refusal }
  const deletionRefusal = probe.deletionRefusal ?? collector.refused?.reason
  if (deletionRefusal !== undefined)
    yield {
      code: 'object-store-refuses-deletes',
      message: 'The object store refuses deletions, so objects that are no longer needed stay in it',
      advice: `That is expected of a locked bucket, and the brokers try again later. ${deletionRefusal}`,
    }
  if (temporaryUrl !== null) yield temporaryStoreProblem(temporaryUrl)
  // The garbage collector spares the objects that the metadata did not name at a forced recovery, or when an operator took the store over.
  if (collector.keptObjects > 0)
    yield {
      code: 'unknown-objects-kept',
      message:
        'The object store has objects from before a takeover or a recovery that this cluster does not use',
      advice:
        'They may be the only copy of records of the former cluster, so they stay. The command shows them.',
      command: 'store take-over',
    }
}

export function temporaryStoreProblem(url: string): NodeFinding {
  return {
    code: 'object-store-temporary',
    message: `The object store ${url} is in a temporary directory, which the system may erase`,
    advice:
      'Stop the brokers, move it to a lasting place such as /var/lib/vltava-store, and set remote.storage.url to that.',
  }
}
