import { useEffect, useRef, useState } from 'preact/hooks'
import type { NodeId } from '../../src/client/browser.ts'
import { useClient } from '../app/client.ts'
import { type DrainRun, runDrain } from './drain-calls.ts'

export interface Drain {
  /** null unless this page runs the drain. */
  readonly progress: { readonly total: number; readonly left: number } | null
  /** Why the last run failed; null if it did not. */
  readonly error: unknown
  readonly start: (total: number, limits: Pick<DrainRun, 'movesMax' | 'bytesPerSecond'>) => void
  readonly pause: () => void
}

/** Runs a drain until it ends or is paused, or the user leaves the broker's page. */
export function useDrain(broker: NodeId, onEnd: () => void): Drain {
  const { admin } = useClient()
  const [progress, setProgress] = useState<Drain['progress']>(null)
  const [error, setError] = useState<unknown>(null)
  const running = useRef<AbortController | null>(null)
  const pause = (): void => running.current?.abort()
  useEffect(() => pause, [])
  const start: Drain['start'] = (total, limits) => {
    running.current = new AbortController()
    const onProgress = (left: number): void => setProgress({ total: Math.max(total, left), left })
    setError(null)
    onProgress(total)
    void runDrain(admin, { broker, ...limits, signal: running.current.signal, onProgress })
      .catch(setError)
      .finally(() => {
        setProgress(null)
        onEnd()
      })
  }
  return { progress, error, start, pause }
}
