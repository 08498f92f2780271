// The id of a forced recovery has three parts: its generation (1 for a cluster's first recovery), a random number, and a checksum. An
// operator copies the id into `vltava cluster recover --join`. The checksum also covers the cluster id. So the joining node, which is
// stopped and can ask nobody, still notices a typing error or the id of another cluster.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { Random } from '../../base/random.ts'
import type { ClusterId } from '../../model/ids.ts'
import { RECOVERY_ID_FORMAT } from '../../model/recovery-id-schema.ts'

const HEX_DIGITS = 8

export function newRecoveryId(
  { cpu, random }: { readonly cpu: ChecksumsAndCodecs; readonly random: Random },
  clusterId: ClusterId,
  generation: number,
): string {
  return withChecksum(cpu, clusterId, `${generation}-${toHex(random.u32())}`)
}

export function isRecoveryIdOf(cpu: ChecksumsAndCodecs, clusterId: ClusterId, recoveryId: string): boolean {
  return (
    RECOVERY_ID_FORMAT.regex.test(recoveryId) &&
    recoveryId === withChecksum(cpu, clusterId, recoveryId.slice(0, -HEX_DIGITS))
  )
}

function withChecksum(cpu: ChecksumsAndCodecs, clusterId: ClusterId, start: string): string {
  return start + toHex(cpu.crc32c(cpu.encodeUtf8(`${clusterId} ${start}`)))
}

function toHex(word: number): string {
  return word.toString(16).padStart(HEX_DIGITS, '0')
}
