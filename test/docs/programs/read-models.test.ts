import { expect, it, onTestFinished } from 'vitest'
import { startCluster } from '../../../src/testing/index.ts'
import { programsOf, startProgram } from './program.ts'

it('the guide to read models: its program reads its own write, and ends by itself', async () => {
  const cluster = await startCluster({ brokers: 1, sockets: true })
  onTestFinished(() => cluster.stop())
  const [program] = programsOf('docs/guides/read-models.md').values()
  expect(await startProgram(program!, cluster.bootstrap).succeeded()).toBe('1250\n')
})
