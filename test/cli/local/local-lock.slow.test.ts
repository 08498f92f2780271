import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { loginInstructions } from '../../../src/cli/local/cluster-directory.ts'
import { LocalCluster } from '../../../src/cli/local/local-cluster.ts'
import { runCommand } from '../../../src/cli/main.ts'
import { freeBasePort } from '../../docs/programs/tour.ts'
import { destroyCluster, makeDirectory } from '../../end-to-end/command.ts'
import { capture } from '../capture.ts'

const vltava = async (...args: readonly string[]): Promise<string> =>
  (await capture((terminal) => runCommand(args, terminal))).text

describe('cluster up --locked', { timeout: 120_000 }, () => {
  it('on Windows -> instructions for PowerShell, with its quoting', () => {
    const text = loginInstructions({ dataDir: "C:\\O'Neil", bootstrap: 'wss://a,wss://b' }, 'win32')
    expect(text).toContain("$env:VLTAVA_BOOTSTRAP = 'wss://a,wss://b'; $env:VLTAVA_CA = 'C:\\O''Neil")
    expect(text).not.toMatch(/export|umask/)
  })

  it('a running cluster -> refused; a stopped one -> locked at all later starts, also with empty settings', async () => {
    const dataDir = makeDirectory('lock')
    const port = await freeBasePort()
    LocalCluster.create({ dataDir, brokers: 1, ports: [port] })
    onTestFinished(() => destroyCluster(LocalCluster.load(dataDir)))
    const cluster = (line: string): Promise<string> =>
      vltava('cluster', ...line.split(' '), '--data-dir', dataDir)

    await cluster('up -d --set login=required')
    expect(await cluster('status')).toMatch(/ up$/m)
    expect(await cluster('up -d --locked')).toContain('stop it first')
    for (const up of ['up -d --locked', 'up -d --set login= --set authorizer= --set kafka.listener.port=']) {
      await cluster('down')
      expect(await cluster(up)).toContain('vltava user create admin')
    }
    expect(
      await vltava('topic', 'list', '-b', `127.0.0.1:${port}`, '--ca', join(dataDir, 'tls/ca.pem')),
    ).toContain('--user')
  })
})
