// Three servers with the probe, and a client in this process.

import { randomUUID } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { freePorts } from '../../dist/cli/local/ports.js'
import type * as Library from '../../dist/client/node.js'
import { connect as connectToPipeline } from '../peers/clients/pipeline.js'
import type { CommandLine, Processes } from '../peers/processes.js'
import { startPipeline } from '../peers/servers/pipeline.js'
import { type Load, type LoadName, openLoad, runLoad, VALUE } from './loads.js'

export const THIS_CHECKOUT = fileURLToPath(new URL('../..', import.meta.url))

export interface System {
  readonly processes: Processes
  open(name: LoadName): Promise<Load>
  close(): Promise<void>
}

const PROBE_FLAG = `--import=${new URL('probe.js', import.meta.url).href}`

/** Uses only the checkout's command and public client, so that it can be an older release. */
export async function startCheckout(processes: Processes, checkout: string): Promise<System> {
  const ports = await freePorts(3)
  const addresses = ports.map((port) => `127.0.0.1:${port}`)
  const serve: CommandLine = [process.execPath, PROBE_FLAG, join(checkout, 'bin/vltava.cjs'), 'serve']
  const voters = addresses.map((address, index) => `${index + 1}@${address}`).join()
  writeFileSync(join(processes.directory, 'secret'), randomUUID(), { mode: 0o600 })
  for (const [index, port] of ports.entries())
    processes.start([
      ...serve,
      `--node-id=${index + 1}`,
      `--data-dir=node-${index + 1}`,
      `--port=${port}`,
      '--cluster-secret-file=secret',
      `--set=controller.quorum.voters=${voters}`,
    ])
  await processes.whenLogged(/\bready\b/i)
  const library = (await import(pathToFileURL(join(checkout, 'dist/client/node.js')).href)) as typeof Library
  const client = library.createClient({ bootstrap: addresses })
  return { processes, open: (name) => openLoad(client, name), close: () => client.close() }
}

/** The pipeline has no readers, so it runs only the loads without a worker. */
export async function startProbedPipeline(processes: Processes): Promise<System> {
  const { ports } = await startPipeline({ processes, fsync: true, mayDownload: false }, [PROBE_FLAG])
  const driver = await connectToPipeline(ports)
  const open = async (name: LoadName): Promise<Load> => {
    await driver.create!(name, true, 6)
    const producer = driver.producer!(name)
    return {
      run: (durationMs) => runLoad(name, () => producer.send(VALUE), durationMs),
      close: () => driver.remove!(name),
    }
  }
  return { processes, open, close: async () => {} }
}
