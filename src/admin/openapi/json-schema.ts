// Converts valibot schemas to JSON Schema 2020-12, as OpenAPI 3.1 uses it. It describes what a caller sends or gets, so
// it ends at a transformation. Checks that JSON Schema cannot express are left out.
import { isDeepStrictEqual } from 'node:util';
import type { Json, JsonObject } from '../admin.ts';

/** The members of valibot's schemas and actions that are read here. */
interface Part {
  readonly kind: string;
  readonly type: string;
  readonly pipe?: readonly Part[];
  readonly wrapped?: Part;
  readonly default?: Json;
  readonly item?: Part;
  readonly value?: Part;
  readonly entries?: Readonly<Record<string, Part>>;
  readonly options?: readonly Json[] | readonly Part[];
  readonly getter?: () => Part;
  readonly requirement?: Json | RegExp;
  readonly title?: string;
  readonly metadata?: JsonObject & { readonly schema?: Part };
}

/** Converts schemas, and collects the named ones that they refer to. */
export class JsonSchemas {
  readonly components: Record<string, JsonObject> = {};

  /** Throws TypeError for a kind of schema that is not known here, and if two components share a name. */
  of(schema: object): JsonObject {
    const part = schema as Part;
    if (part.pipe === undefined) return this.plain(part);
    let json: JsonObject = {};
    let transformed = false;
    for (const step of part.pipe) {
      transformed ||= step.kind === 'transformation' && step.type !== 'readonly';
      if (step.title !== undefined) json = this.named(step.title, json);
      else if (step.kind === 'metadata' || !transformed) json = { ...json, ...this.keywords(step) };
    }
    return json;
  }

  private named(name: string, json: JsonObject): JsonObject {
    if (!isDeepStrictEqual((this.components[name] ??= json), json))
      throw new TypeError(`two components are named ${name}`);
    return { $ref: `#/components/schemas/${name}` };
  }

  private keywords(step: Part): JsonObject {
    const { kind, type, metadata, requirement = null } = step;
    if (kind === 'schema') return this.of(step);
    if (metadata !== undefined) return metadata.schema === undefined ? metadata : this.of(metadata.schema);
    if (type === 'non_empty') return { minLength: 1 };
    if (requirement instanceof RegExp) return { pattern: requirement.source };
    if (type === 'min_value') return { minimum: requirement };
    if (type === 'max_value') return { maximum: requirement };
    return type === 'integer' ? { type } : {};
  }

  private plain({ type, wrapped = {} as Part, item = {} as Part, value = {} as Part, ...part }: Part): JsonObject {
    const { entries = {}, options = [] } = part;
    switch (type) {
      case 'string':
      case 'number':
      case 'boolean':
        return { type };
      case 'custom':
        return {};
      case 'lazy':
        return this.of(part.getter?.() ?? {});
      case 'picklist':
        return { type: typeof options[0] === 'number' ? 'integer' : 'string', enum: options as Json[] };
      case 'union':
        return { anyOf: (options as Part[]).map((option) => this.of(option)) };
      case 'array':
        return { type, items: this.of(item) };
      case 'record':
        return { type: 'object', additionalProperties: this.of(value) };
      case 'optional':
        return { ...this.of(wrapped), ...(part.default === undefined ? {} : { default: part.default }) };
      case 'nullable': {
        const json = this.of(wrapped);
        const simple = typeof json.type === 'string' && json.enum === undefined;
        return simple ? { ...json, type: [json.type, 'null'] } : { anyOf: [json, { type: 'null' }] };
      }
      case 'object':
      case 'strict_object': {
        const required = Object.keys(entries).filter((name) => entries[name].type !== 'optional');
        return {
          type: 'object',
          properties: Object.fromEntries(Object.entries(entries).map(([name, entry]) => [name, this.of(entry)])),
          ...(required.length === 0 ? {} : { required }),
          ...(type === 'object' ? {} : { additionalProperties: false }),
        };
      }
      default:
        throw new TypeError(`a schema of type ${type} cannot be described`);
    }
  }
}
