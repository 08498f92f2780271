// Whether the metadata behind the views is current. One poll serves all views.
import { type ComponentChildren, createContext, type VNode } from 'preact'
import { useCallback, useContext } from 'preact/hooks'
import { STALE_METADATA_CAUSE, STALE_METADATA_EFFECT } from '../../src/model/stale-metadata.ts'
import { SOON, useClient } from './client.ts'
import { usePoll } from './poll.ts'

export interface Freshness {
  /** Also true while no broker answers. Views then show states that come from the metadata as unknown. */
  readonly isStale: boolean
  /** Whether the metadata may call this broker alive although it does not answer. */
  readonly isUnreachable: (brokerId: number) => boolean
}

const FreshnessContext = createContext<Freshness | null>(null)

export function useFreshness(): Freshness {
  return useContext(FreshnessContext)!
}

/** Puts the warning about stale metadata above any view. */
export function WithFreshness({ children }: { readonly children: ComponentChildren }): VNode {
  const { admin } = useClient()
  const { value, error } = usePoll(useCallback(() => admin.describeCluster(SOON), [admin]))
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
