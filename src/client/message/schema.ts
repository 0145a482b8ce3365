// Checks bodies with any validator that implements Standard Schema, version 1, as Zod, Valibot and ArkType do.

import type { Rule } from '../../common/index.ts';
import { InvalidBodyError } from './handler-errors.ts';

/** An InvalidBodyError lists at most this many issues. */
const MAX_ISSUES = 20;

type SchemaIssue = {
  readonly message: string;
  readonly path?: ReadonlyArray<PropertyKey | { readonly key: PropertyKey }> | undefined;
};

type SchemaResult<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

/** A validator that implements Standard Schema, version 1. It takes an `Input`, and gives an `Output`. */
export interface StandardSchema<Input = unknown, Output = Input> {
  /** The property through which a schema library offers its validation. */
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

/** A schema may be a function, as those of ArkType are. */
export const SCHEMA: Rule = {
  allowed: 'a Standard Schema, such as one of Zod, Valibot or ArkType',
  passes: (value) => typeof (value as StandardSchema | null)?.['~standard']?.validate === 'function',
};

/**
 * Returns what the schema makes of a value. An error that the validator itself throws is passed on as it is.
 * @throws InvalidBodyError
 */
export async function validated<Output>(
  schema: StandardSchema<unknown, Output>,
  value: unknown,
  received?: object,
): Promise<Output> {
  const result = await schema['~standard'].validate(value);
  if (!result.issues) return result.value;
  const issues = Array.from(result.issues.slice(0, MAX_ISSUES), ({ message, path = [] }) => ({
    message,
    path: Array.from(path, (step) => String(typeof step === 'object' ? step.key : step)).join('.'),
  }));
  throw new InvalidBodyError(issues, received);
}
