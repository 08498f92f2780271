import { useMemo } from 'preact/hooks'
import type { ChecksumsAndCodecs } from '../../src/base/cpu.ts'
import { DeadLetters } from '../../src/client/dead-letters/dead-letters.ts'
import { useClientParts } from '../app/use-client-parts.ts'

/** Stands in for `client.deadLetters`, which the page's client is built without. */
export function useDeadLetters(): DeadLetters {
  const host = useClientParts()
  return useMemo(() => {
    const { environment } = host.context
    // The page cannot write gzip, so a letter that needs compression must try the other codecs.
    const cpu: ChecksumsAndCodecs = {
      ...environment.cpu,
      codec: (name) => ({ ...environment.cpu.codec(name), ...(name === 'gzip' && { compress: null }) }),
    }
    return new DeadLetters({ ...host, context: { ...host.context, environment: { ...environment, cpu } } })
  }, [host])
}
