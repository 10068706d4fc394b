// MQTT users, groups and roles: conversion to and from name lists in forms. Pure.
import type { AssignmentJson } from '../../../admin/api/accounts.ts';

export function namesOf(list: readonly AssignmentJson[] | undefined): string[] {
  return (list ?? []).map((one) => one.rolename ?? one.groupname ?? one.username ?? '');
}

/** The names in a field, separated by newlines or commas. A name that is `known` may have commas and outer spaces. */
function readNames(text: string, known: readonly string[]): string[] {
  const names = text
    .split('\n')
    .flatMap((line) => (known.includes(line) ? line : line.split(',').map((name) => name.trim())));
  return [...new Set(names)].filter((name) => name !== '');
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
  return readNames(text, namesOf(before)).map(
    (name) => (before ?? []).find((one) => one[key] === name) ?? { [key]: name },
  );
}
