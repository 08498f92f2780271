import type { ControllerContext, ControllerSettings } from '../../src/controller/controller-context.ts'

/** A context with only the parts that the code under test uses. The settings are not copied, so that a test can change them later. */
export function contextWith(
  parts: Partial<Omit<ControllerContext, 'settings'>> & { readonly settings?: Partial<ControllerSettings> },
): ControllerContext {
  return parts as ControllerContext
}
