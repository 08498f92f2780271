import { append } from '../../../src/formats/protocol/keys.ts'
import { connectionLost, type KeyScene, tap } from './scene.ts'

/** The next append seems lost while another client creates the key. The result deletes the key and lets that attempt arrive. */
export function delayFirstAttempt({ other }: KeyScene): () => Promise<void> {
  const rival = other()
  let deliver: () => Promise<unknown>
  tap(append).next.push(async (send) => {
    deliver = send
    await rival.append('a', [100])
    return await connectionLost()
  })
  return async () => {
    await rival.append('a', [null])
    await deliver()
  }
}
