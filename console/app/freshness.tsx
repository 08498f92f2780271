// Tracks whether the cluster metadata is stale. All views share one poll.
import { type ComponentChildren, createContext, type VNode } from 'preact'
import { useCallback, useContext } from 'preact/hooks'
import { STALE_METADATA_CAUSE, STALE_METADATA_EFFECT } from '../../src/model/quorum-texts.ts'
import { SHORT_TIMEOUT, useClient } from './client.ts'
import { usePoll } from './poll.ts'

export interface Freshness {
  /** Also true while no broker responds. Views then show metadata-derived states as unknown. */
  readonly isStale: boolean
  /** True if the metadata is stale and the broker does not respond, even if the metadata lists it as alive. */
  readonly isUnreachable: (brokerId: number) => boolean
}

const FreshnessContext = createContext<Freshness | null>(null)

export function useFreshness(): Freshness {
  return useContext(FreshnessContext)!
}

/** Provides the freshness context, and shows a warning above the view while the metadata is stale. */
export function WithFreshness({ children }: { readonly children: ComponentChildren }): VNode {
  const { admin } = useClient()
  const { value, error } = usePoll(useCallback(() => admin.describeCluster(SHORT_TIMEOUT), [admin]))
  const isStale = error !== null || value?.isStale === true
  const reachable = (error === null && value?.reachableBrokers) || []
  return (
    <FreshnessContext.Provider value={{ isStale, isUnreachable: (id) => isStale && !reachable.includes(id) }}>
      {value?.isStale && (
        <div class="notice bad" role="alert">
          <strong>The metadata is stale, and writes that need a missing broker have stopped.</strong>
          <span>{STALE_METADATA_CAUSE}</span>
          <span>{STALE_METADATA_EFFECT}</span>
        </div>
      )}
      {children}
    </FreshnessContext.Provider>
  )
}
