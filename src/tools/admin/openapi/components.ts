// The schemas of the description, in JSON Schema 2020-12 as OpenAPI 3.1 uses it. A schema with a title becomes a
// component. Checks that JSON Schema cannot express are left out.
import { isDeepStrictEqual } from 'node:util';
import {
  type JsonSchema,
  type OverrideActionContext,
  type OverrideSchemaContext,
  toJsonSchema,
} from '@valibot/to-json-schema';
import type * as v from 'valibot';
import type { JsonObject } from '../admin.ts';
import type { Schema } from '../http/schema.ts';

/** Kinds of schemas that the other steps of their pipe describe. */
const DESCRIBED_BY_PIPE = ['custom', 'instance', 'map'];

export class Components {
  readonly named: Record<string, JsonObject> = {};

  /** Throws TypeError for a kind of schema that cannot be described, and if two components share a name. */
  describe(schema: Schema): JsonObject {
    const { $schema, $defs, ...json } = toJsonSchema(schema, {
      target: 'draft-2020-12',
      errorMode: 'ignore',
      overrideSchema: (context) => this.ofSchema(context),
      overrideAction: (context) => this.ofAction(context),
    });
    return json as JsonObject;
  }

  private ofSchema({ valibotSchema, jsonSchema, errors }: OverrideSchemaContext): JsonSchema | null {
    // The library would refer to $defs, which are not found from within an OpenAPI document.
    if (valibotSchema.type === 'lazy') return this.describe((valibotSchema as v.LazySchema<Schema>).getter(undefined));
    if (errors !== undefined && !DESCRIBED_BY_PIPE.includes(valibotSchema.type)) throw new TypeError(errors[0]);
    // A generated client must not take a QoS for a float.
    return jsonSchema.enum?.every(Number.isInteger) ? { ...jsonSchema, type: 'integer' } : null;
  }

  private ofAction({ valibotAction, jsonSchema }: OverrideActionContext): JsonSchema | null {
    const { title, schema, ...json } = jsonSchema as JsonObject & { title?: string; schema?: Schema };
    if (schema !== undefined) return this.describe(schema);
    if (valibotAction.type !== 'title' || title === undefined) return null;
    if (!isDeepStrictEqual((this.named[title] ??= json), json))
      throw new TypeError(`two components are named ${title}`);
    return { $ref: `#/components/schemas/${title}` };
  }
}
