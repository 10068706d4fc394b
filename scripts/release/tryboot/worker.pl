# A rep0 worker that returns each request. Perl is in every Debian, and starts quickly under emulation.
use strict;
use IO::Socket::UNIX;

$SIG{PIPE} = 'IGNORE';
for (;; sleep 1) {
  my $gateway = IO::Socket::UNIX->new(Peer => '/run/tidegate/work.ipc') or next;
  print $gateway "\0SP\0\0\x31\0\0";
  read $gateway, my $greeting, 8;
  # Over ipc, a frame begins with a type byte and a length of 64 bits.
  while (read($gateway, my $head, 9) == 9) {
    read $gateway, my $request, unpack('x5 N', $head);
    # It is slower than the device, so that a power cut finds messages waiting.
    select undef, undef, undef, 0.05;
    print $gateway $head, $request;
  }
}
