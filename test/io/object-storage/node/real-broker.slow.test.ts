// A real broker on a real S3 server, with its keys in the environment.
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { freePorts } from '../../../../src/cli/local/ports.ts'
import { MINIO_KEYS, SKIP_MINIO, startMinio } from '../../../support/minio.ts'

test.skipIf(SKIP_MINIO)(
  'OBJ-23: S3: a wrong secret, then the right one -> the reason, then a backup; no key in any log, error, config or metric',
  async () => {
    const minio = await startMinio()
    onTestFinished(() => minio.stop())
    const cwd = mkdtempSync(join(tmpdir(), 'vltava-s3-'))
    const [port] = await freePorts(1)
    const env = {
      PATH: process.env['PATH'],
      VLTAVA_BOOTSTRAP: `127.0.0.1:${port}`,
      VLTAVA_LOG_LEVEL: 'debug',
      VLTAVA_REMOTE_STORAGE_S3_ENDPOINT: minio.access.endpoint,
      AWS_REGION: minio.access.region,
      AWS_ACCESS_KEY_ID: MINIO_KEYS.accessKeyId,
      AWS_SECRET_ACCESS_KEY: `${MINIO_KEYS.secretAccessKey}-typo`,
    }
    let shown = ''
    const vltava = (line: string): Promise<string> =>
      new Promise((done, fail) => {
        execFile(
          process.execPath,
          [resolve('bin/vltava.cjs'), ...line.split(' ')],
          { cwd, env },
          (error, stdout, stderr) => {
            shown += stdout + stderr
            if (error === null) done(stdout)
            else fail(error)
          },
        )
      })
    onTestFinished(async () => {
      await vltava('cluster down').finally(() => rmSync(cwd, { recursive: true }))
    })
    const up = `cluster up --detach --brokers 1 --base-port ${port} --set remote.storage.url=${minio.url}`

    await vltava(up)
    await vltava('topic create orders')
    await vltava('produce orders one')
    await expect(vltava('topic create history --config remote.storage.enable=true')).rejects.toThrow(
      'The secret access key is wrong',
    )
    expect(await vltava('config describe --broker 1')).toContain(minio.url)
    const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
    await vltava('cluster down')

    env.AWS_SECRET_ACCESS_KEY = MINIO_KEYS.secretAccessKey
    await vltava(up)
    await vltava('backup create')
    await vltava('backup verify')
    const log = readFileSync(join(cwd, '.vltava/node-1.log'), 'utf8')
    expect(log).toMatch(/object-store-unusable.*object-store-ready/s)
    for (const key of Object.values(MINIO_KEYS)) expect(shown + log + metrics).not.toContain(key)
  },
)
