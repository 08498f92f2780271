import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { LocalCluster } from '../../src/cli/local/local-cluster.ts'
import { freePorts } from '../../src/cli/local/ports.ts'
import { DAY_MS, testAuthority, writeCertificates } from '../support/certificates.ts'
import { makeDirectory, removeDirectory, runCommand } from './command.ts'

const cwd = makeDirectory('tls')
const dataDir = join(cwd, '.vltava')

afterAll(async () => {
  if (LocalCluster.exists(dataDir)) await LocalCluster.load(dataDir).stop(10_000)
  removeDirectory(cwd)
})

it('SEC-06: cluster up --tls without other programs -> commands find the authority, and status shows warnings', async () => {
  const [port] = await freePorts(1)
  const env = { PATH: '', VLTAVA_BOOTSTRAP: `127.0.0.1:${port}` }
  const vltava = (line: string): ReturnType<typeof runCommand> => runCommand(line.split(' '), { cwd, env })
  const up = await vltava(
    `cluster up --tls -d --brokers 1 --base-port ${port} --set ssl.client.auth=required`,
  )
  expect(up).toMatchObject({ code: 0, stderr: expect.stringMatching(/wss:.*--ca \S+ca.pem/s) })
  expect((await vltava('topic list')).stderr).toContain('requires a client certificate')
  const certificate = '--tls-cert .vltava/tls/client.pem --tls-key .vltava/tls/client.key'
  expect(await vltava(`topic create t ${certificate}`)).toMatchObject({ code: 0 })

  // A certificate in the last tenth of its life.
  const cluster = LocalCluster.load(dataDir)
  await cluster.stop(10_000)
  const authority = testAuthority()
  writeCertificates(join(dataDir, 'tls'), authority, authority.issue({ fromMs: Date.now() - 900 * DAY_MS }))
  cluster.start(1)
  await cluster.whenReady(60_000)
  expect(String((await vltava('cluster status')).stdout)).toMatch(
    /wss:.* up\n.*Warning: broker 1: The certificate expires/s,
  )
})
