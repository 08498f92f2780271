import { type Minio, startMinioOn } from '../../benchmarks/tiering/minio-server.ts'
import { freePorts } from '../../src/cli/local/ports.ts'

export { MINIO_KEYS, type Minio, SKIP_MINIO } from '../../benchmarks/tiering/minio-server.ts'

export async function startMinio(): Promise<Minio> {
  return startMinioOn(await freePorts(2))
}
