// What both processes need: their settings, an HTTP port and a signal to shut down.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'

export const bootstrap = process.env.VLTAVA_BOOTSTRAP ?? '127.0.0.1:7101,127.0.0.1:7102,127.0.0.1:7103'

const passwordFile = process.env.VLTAVA_PASSWORD_FILE ?? '.vltava/shop.password'
export const auth = { user: 'shop', password: readFileSync(passwordFile, 'utf8').trim() }

export async function listen(server: Server, defaultPort: number): Promise<void> {
  await once(server.listen(Number(process.env.PORT ?? defaultPort), '127.0.0.1'), 'listening')
  console.log(`listening at http://127.0.0.1:${(server.address() as AddressInfo).port}`)
}

/** Aborts on SIGTERM or Ctrl-C. */
export function shutdownSignal(): AbortSignal {
  const controller = new AbortController()
  for (const name of ['SIGTERM', 'SIGINT']) process.once(name, () => controller.abort())
  return controller.signal
}
