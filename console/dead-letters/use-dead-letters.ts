import { useMemo } from 'preact/hooks'
import type { ChecksumsAndCodecs } from '../../src/base/cpu.ts'
import { DeadLetters } from '../../src/client/dead-letters/dead-letters.ts'
import { useClient } from '../app/client.ts'
import type { DeadLetters as LeftOutDeadLetters } from '../app/left-out.ts'

/** Stands in for `client.deadLetters`, which the page's client is built without. */
export function useDeadLetters(): DeadLetters {
  const client = useClient()
  return useMemo(() => {
    const { host } = client.deadLetters as unknown as LeftOutDeadLetters
    const { environment } = host.context
    // The page cannot write gzip, so a letter that needs compression must try the other codecs.
    const cpu: ChecksumsAndCodecs = {
      ...environment.cpu,
      codec: (name) => ({ ...environment.cpu.codec(name), ...(name === 'gzip' && { compress: null }) }),
    }
    return new DeadLetters({ ...host, context: { ...host.context, environment: { ...environment, cpu } } })
  }, [client])
}
