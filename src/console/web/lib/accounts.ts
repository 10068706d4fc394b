// MQTT users, groups and roles: conversion to and from name lists in forms. Pure; used by
// pages/security/mqtt-users.tsx and its dialogs.
import type { AssignmentJson } from '../../../admin/api/accounts.ts';

export const ACL_TYPES = [
  'publishClientSend',
  'publishClientReceive',
  'subscribePattern',
  'subscribeLiteral',
  'unsubscribePattern',
  'unsubscribeLiteral',
] as const;

export function namesOf(list: readonly AssignmentJson[] | undefined): string[] {
  return (list ?? []).map((one) => one.rolename ?? one.groupname ?? one.username ?? '');
}

/** The names in a field, separated by newlines or commas. */
function readNames(text: string): string[] {
  return [...new Set(text.split(/[\n,]/).map((name) => name.trim()))].filter((name) => name !== '');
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
  return readNames(text).map((name) => (before ?? []).find((one) => one[key] === name) ?? { [key]: name });
}
