// MQTT users, groups and roles: conversion to and from name lists in forms. Pure.

import { readItems } from '../../../tools/console/lib/lists.ts';
import type { AssignmentJson } from '../routes.ts';

export function namesOf(list: readonly AssignmentJson[] | undefined): string[] {
  return (list ?? []).map((one) => one.rolename ?? one.groupname ?? one.username ?? '');
}

/**
 * Converts a field to the API's list; existing names keep their priority.
 * @param key rolename, groupname or username
 */
export function usesOf(
  text: string,
  key: keyof AssignmentJson,
  before: readonly AssignmentJson[] | undefined,
): AssignmentJson[] {
  return readItems(text, namesOf(before)).map(
    (name) => (before ?? []).find((one) => one[key] === name) ?? { [key]: name },
  );
}
