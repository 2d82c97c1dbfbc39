"""Operations that only read a host."""
