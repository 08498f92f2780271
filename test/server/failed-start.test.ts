import { expect, it } from 'vitest'
import { ManualClock } from '../../src/testing/process/manual-clock.ts'
import { Nodes } from '../kafka/nodes.ts'

it('the controller fails to start after the roles were built -> no timer is left that would keep the process alive', async () => {
  const nodes = new Nodes()
  await nodes.start({ 'log.dir': '/node' })
  await nodes.stop()
  const formation = await nodes.environment.fileSystem.open('/node/metadata/formation', 'read-write')
  await formation.truncate(1)
  await formation.close()
  const clock = new ManualClock()
  const starting = nodes.start({ 'log.dir': '/node' }, { environment: { ...nodes.environment, clock } })
  await expect(starting).rejects.toThrow('formation is damaged')
  expect(clock.pendingTimers).toBe(0)
})
