// Fuzz target: answers of an LDAP server. Invariants: the parser of ldapts returns from every message that the check
// passes.
import { InvalidAsn1Error, MessageParser } from 'ldapts';
import { Responses } from '../../../src/features/logins/ldap/responses.ts';
import { type ByteTarget, unless } from '../../harness/fuzz.ts';
import { bytes as hex } from '../../harness/packets.ts';

export const target: ByteTarget = {
  seeds: () => [hex('300c 020101 6107 0a0100 0400 0400'), hex('3014 020102 640f 040161 300a 3008 040162 3103 040163')],
  read(bytes) {
    // Reporting an error counts as returning.
    const parser = new MessageParser().on('error', () => {});
    const messages = unless(InvalidAsn1Error, () => unless(Error, () => [...new Responses().read(bytes)]));
    for (const message of messages ?? []) parser.read(message, new Map());
  },
};
