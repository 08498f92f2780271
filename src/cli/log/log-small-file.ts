import type { StateFile } from '../../storage/inspect/state-files.ts'

export function smallFileAsText(name: string, content: StateFile): string {
  switch (content.status) {
    case 'absent':
      return `${name}: there is no such file`
    case 'ok':
      return `${name}: checksum ok  ${JSON.stringify(content.data)}`
    case 'newer':
      return `${name}: format version ${content.version}, which a later release wrote`
    case 'damaged':
      return `${name}: DAMAGED: ${content.reason}. ${content.whenDamaged}`
  }
}
