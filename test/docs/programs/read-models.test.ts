import { expect, it, onTestFinished } from 'vitest'
import { startCluster } from '../../../src/testing/index.ts'
import { programsOf, startProgram } from './program.ts'

it('the guide to read models: one program reads its own write, and the other rebuilds the model at each start', async () => {
  const cluster = await startCluster({ brokers: 1, sockets: true })
  onTestFinished(() => cluster.stop())
  const [program, inMemory] = programsOf('docs/guides/read-models.md').values()
  for (const text of [program, inMemory, inMemory])
    expect(await startProgram(text!, cluster.bootstrap).succeeded()).toBe('1250\n')
})
