import type { VNode } from 'preact'
import type { AclResource } from '../../src/model/acls.ts'
import { useIsPartlyHidden } from '../app/permissions.ts'

/** Says that a list or a total may be incomplete; renders nothing if the user may describe every such resource. */
export function HiddenNote({
  resource,
  noun,
}: {
  readonly resource: AclResource
  readonly noun: string
}): VNode | null {
  if (!useIsPartlyHidden(resource)) return null
  return <small>This covers only the {noun} that you may see. ACLs may hide others.</small>
}
